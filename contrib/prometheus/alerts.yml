# Alert rules for workers that serve --metrics, and for runs of new_task --metrics-file. In
# prometheus.yml:
#
#   rule_files: [/etc/prometheus/work-queue.yml]
#   scrape_configs:
#     - job_name: task_worker
#       static_configs:
#         - targets: ["worker.example:9090"]
#
# Times and limits fit tasks of seconds to minutes: change them for others.

groups:
  - name: work-queue
    rules:
      - alert: TaskWorkerDown
        expr: up{job="task_worker"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.instance }} does not answer"

      - alert: TaskWorkerDisconnected
        expr: task_worker_connected == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Worker {{ $labels.instance }} has no connection to the broker of queue {{ $labels.queue }}"

      - alert: TaskWorkerReconnectsOften
        expr: increase(task_worker_reconnects_total[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.instance }} lost its connection {{ $value | humanize }} times in half an hour"

      - alert: TaskWorkerTasksFail
        # Not attempts_total: a series of an exit code that was never there before has no rate yet.
        expr: |
          sum by (queue) (rate(task_worker_attempts_failed_total[15m]))
            / sum by (queue) (rate(task_worker_task_duration_seconds_count[15m])) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts on queue {{ $labels.queue }} fail"

      - alert: TaskWorkerBacksOff
        expr: task_worker_circuit_open == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "All tasks of queue {{ $labels.queue }} fail on {{ $labels.instance }}; worker status shows the last error"

      - alert: TaskWorkerDeadLetters
        expr: sum by (queue) (increase(task_worker_tasks_total{outcome="dead_lettered"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Tasks of queue {{ $labels.queue }} became dead letters; worker dead shows the causes"

      - alert: TaskWorkerTasksReturn
        expr: sum by (queue) (increase(task_worker_redeliveries_total[1h])) > 10
        labels: {severity: warning}
        annotations:
          summary: "Tasks of queue {{ $labels.queue }} are delivered again: their workers die, or lose the connection"

      - alert: TaskWorkerStalled
        expr: |
          task_worker_tasks_running > 0
            and on (instance, queue)
          increase(task_worker_task_duration_seconds_count[2h]) == 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.instance }} has run the same tasks for hours; --timeout would end them"

      - alert: TaskWorkerWaitsLong
        expr: |
          histogram_quantile(0.95,
            sum by (queue, le) (rate(task_worker_task_wait_seconds_bucket[15m]))) > 600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tasks on queue {{ $labels.queue }} wait {{ $value | humanizeDuration }}: more workers are needed"

      - alert: TaskWorkersPaused
        expr: min by (queue) (task_worker_paused) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nobody takes tasks of queue {{ $labels.queue }}: the hosts of all its workers are busy"

      - alert: TaskWorkerDrainsLong
        expr: task_worker_draining == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.instance }} was told to stop an hour ago; --grace would limit that"

      - alert: NewTaskRunFailed
        expr: |
          new_task_last_run_timestamp_seconds
            unless on (instance, queue) (
              new_task_last_success_timestamp_seconds
                >= on (instance, queue) new_task_last_run_timestamp_seconds
            )
        labels: {severity: warning}
        annotations:
          summary: "The last run of new_task for queue {{ $labels.queue }} on {{ $labels.instance }} failed"

      - alert: NewTaskRunMissing
        expr: time() - new_task_last_success_timestamp_seconds > 86400
        labels: {severity: warning}
        annotations:
          summary: "No run of new_task for queue {{ $labels.queue }} on {{ $labels.instance }} had success for a day"
