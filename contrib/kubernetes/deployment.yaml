# Workers that always run. A pod that is deleted finishes its running tasks first.
#
# Adapt the image, the command and the queue below, and export the broker's URL as AMQP_URL. Then:
#
#   kubectl create secret generic work-queue --from-literal=url="$AMQP_URL"
#   kubectl apply -f contrib/kubernetes/deployment.yaml
#   new_task --queue task_queue --file list
apiVersion: apps/v1
kind: Deployment
metadata:
  name: work-queue
  labels:
    app.kubernetes.io/name: work-queue
    app.kubernetes.io/component: worker
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: work-queue
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: work-queue
        app.kubernetes.io/component: worker
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
    spec:
      # Longer than --grace and --kill-after together: what runs after this is killed, and done
      # again by another worker.
      terminationGracePeriodSeconds: 600
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # Volumes can be written by the user of the image.
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: worker
          # An image FROM the one of this project, with what your command needs.
          image: work-queue:2.0.0
          args:
            - worker
            - --metrics=0.0.0.0:9090
            - --log-format=json
            - --concurrency=2
            - --timeout=5m
            - --circuit-breaker=10m
            - --grace=9m
            - --
            # Your command; `{}` is the task. This example marks every task as done.
            - sh
            - -c
            - 'sleep 2; echo "done: $1"'
            - sh
            - "{}"
          env:
            # Commands do not get this variable.
            - name: AMQP_URL
              valueFrom:
                secretKeyRef:
                  name: work-queue
                  key: url
            - name: TASK_QUEUE
              value: task_queue
          ports:
            - name: metrics
              containerPort: 9090
          # Fails only if the worker hangs: a broker that is away does not fail it.
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            failureThreshold: 6
          # Ready is: it consumes. No traffic depends on it, but a rollout waits for it.
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 256Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: scratch
              mountPath: /tmp
            - name: scratch
              mountPath: /var/lib/work-queue
      volumes:
        # What commands write that is not kept.
        - name: scratch
          emptyDir: {}
