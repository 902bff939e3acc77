# Long tasks, by KEDA (https://keda.sh): a pod for each, made when a task waits, and never
# taken away in the middle of one.
#
# Adapt this file, set AMQP_URL and create the secret as in deployment.yaml. Then:
#
#   new_task --queue task_queue --file list
#   kubectl apply -f contrib/kubernetes/scaledjob.yaml
#
# KEDA reads the length of the queue with the secret's URL. It takes a single URL: where workers have
# a list of nodes, give KEDA a key of its own in the secret. For tasks of more than half an hour, see
# "Long tasks" in docs/reference/brokers.md.
#
# KEDA does not see `worker pause`, and would start maxReplicaCount idle pods. Pause KEDA instead:
#
#   kubectl annotate scaledjob work-queue autoscaling.keda.sh/paused=true
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: work-queue
spec:
  secretTargetRef:
    - parameter: host
      name: work-queue
      key: url
---
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: work-queue
  labels:
    app.kubernetes.io/name: work-queue
    app.kubernetes.io/component: scaled
spec:
  pollingInterval: 15
  maxReplicaCount: 20
  successfulJobsHistoryLimit: 5
  failedJobsHistoryLimit: 20
  rollout:
    # By default, editing this object deletes its running jobs.
    strategy: gradual
  scalingStrategy:
    # The length that RabbitMQ tells by AMQP is without the tasks that workers hold.
    strategy: accurate
  triggers:
    - type: rabbitmq
      metadata:
        protocol: amqp
        queueName: task_queue
        mode: QueueLength
        value: "1"
      authenticationRef:
        name: work-queue
  jobTargetRef:
    # The task of a pod that was killed is in the queue again, for which KEDA makes another.
    # A task that becomes a dead letter fails only its own Job.
    backoffLimit: 0
    template:
      metadata:
        labels:
          app.kubernetes.io/name: work-queue
          app.kubernetes.io/component: scaled
      spec:
        restartPolicy: Never
        # What still runs so long after a pod was deleted is killed, and done again by another worker.
        terminationGracePeriodSeconds: 7200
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
              - --max-tasks=1
              - --exit-when-empty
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
