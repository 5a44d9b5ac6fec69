# Prometheus alerting rules for "stardust replicate" and "stardust push --follow"; see docs/replicate.md.
groups:
  - name: stardust-bucket
    rules:
      - alert: BucketBehind
        expr: stardust_bucket_lag_seconds > 300
        annotations: {summary: "The bucket lacks commits of the file, or does not answer"}
      - alert: BucketWritesFail
        expr: increase(stardust_bucket_commit_failures_total[5m]) > 0
        annotations: {summary: "Writes of the service fail; check the bucket and the credentials"}
      - alert: BucketReadsFail
        expr: increase(stardust_bucket_read_failures_total[5m]) > 0
        annotations: {summary: "Reads of the service fail; check the bucket and the credentials"}
      - alert: BucketGCFails
        expr: increase(stardust_bucket_gc_failures_total[1d]) > 0
        annotations: {summary: "gc fails, so the bucket grows and keeps erased files; the log says why"}
