# A finite queue: four workers do what is in it, and the job is complete when all of it is done.
#
# Adapt this file, set AMQP_URL and create the secret as in deployment.yaml. Then:
#
#   new_task --queue task_queue --file list
#   kubectl delete --ignore-not-found -f contrib/kubernetes/job.yaml
#   kubectl apply -f contrib/kubernetes/job.yaml
#   kubectl wait --for=condition=complete job/work-queue-batch --timeout=1h
#
# The deletion removes the Job of an earlier list. A finished Job stays for a day, during which
# `apply` would start no pod and `wait` would succeed at once.
apiVersion: batch/v1
kind: Job
metadata:
  name: work-queue-batch
  labels:
    app.kubernetes.io/name: work-queue
    app.kubernetes.io/component: batch
spec:
  # No `completions`: the workers themselves know when the queue is finished.
  parallelism: 4
  # A pod that is killed or stopped early does not exit with 0, so it is replaced. A pod that has
  # made a dead letter exits with 1, but only once the queue is finished: see `worker dead`.
  backoffLimit: 20
  podFailurePolicy:
    rules:
      # What does not get better by trying again: wrong usage, the queue's properties, refused
      # credentials, an unusable set-up. Leave out 1, or a bad task would end the other pods.
      - action: FailJob
        onExitCodes:
          containerName: worker
          operator: In
          values: [2, 73, 77, 78]
      # Evicted pods are no failures.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: work-queue
        app.kubernetes.io/component: batch
    spec:
      restartPolicy: Never
      # What still runs so long after a pod was deleted is killed, and done again by another worker.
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
            - --log-format=json
            - --until-done
            - --timeout=5m
            - --circuit-breaker=10m
            - --grace=9m
            - --retry-for=5m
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
