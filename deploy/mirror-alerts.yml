# Prometheus alerting rules for "stardust mirror serve"; see docs/mirror.md.
groups:
  - name: stardust-mirror
    rules:
      - alert: MirrorNotReady
        expr: stardust_sidecar_ready == 0
        for: 15m
        annotations: {summary: "Not all that the policy keeps is local; see /readyz"}
      - alert: MirrorDegraded
        expr: stardust_sidecar_degraded == 1
        for: 5m
        annotations: {summary: "An object or a manifest cannot be mirrored; /status?names says why"}
      # Misses are normal under --limit, so only the reads that a failing disk sends to the bucket count there.
      - alert: MirrorReadsNotLocal
        expr: (increase(stardust_mirror_read_throughs_total[15m]) > 0 unless stardust_sidecar_limited == 1) or increase(stardust_sidecar_reads_not_local_total[15m]) > 0
        for: 30m
        annotations: {summary: "Reads go to the bucket"}
      - alert: MirrorOtherDatabase
        expr: increase(stardust_sidecar_other_roots_total[15m]) > 0
        for: 30m
        annotations: {summary: "Another database is used through this sidecar, unmirrored; check --root"}
      - alert: MirrorDisk
        expr: increase(stardust_mirror_local_errors_total[10m]) + increase(stardust_sidecar_writes_not_local_total[10m]) > 0
        annotations: {summary: "The local disk is full or fails; the program goes on, slower"}
      - alert: MirrorDamage
        expr: increase(stardust_mirror_heals_total[1d]) > 0
        annotations: {summary: "Damaged copies were dropped, and their reads went on in the bucket; check the disk"}
      - alert: MirrorDamageNotHealed
        expr: increase(stardust_mirror_heal_failures_total[10m]) > 0
        annotations: {summary: "A read met a damaged copy, and the bucket could not take its place"}
      - alert: MirrorImmutableOverwritten
        expr: increase(stardust_mirror_immutable_overwrites_total[1d]) > 0
        annotations: {summary: "A key that matches --immutable was overwritten, so reads may have got old bytes; /status?names shows it"}
      - alert: MirrorDownloadsFail
        expr: increase(stardust_mirror_download_failures_total[15m]) > 0
        annotations: {summary: "Downloads fail; /status?names has the last error"}
      - alert: MirrorScanFails
        expr: increase(stardust_mirror_scan_failures_total[1h]) > 2
        annotations: {summary: "What was deleted in the bucket stays on disk"}
      - alert: MirrorUpstreamDenies
        expr: sum without (op) (rate(stardust_objectstore_requests_total{result="denied"}[15m])) > 0
        for: 20m
        annotations: {summary: "The bucket refuses the sidecar's credentials; renew them and restart it"}
      - alert: MirrorUpstreamThrottles
        expr: sum without (op) (rate(stardust_objectstore_requests_total{result="transient"}[5m])) > 0.1
        for: 5m
        annotations: {summary: "The bucket throttles or fails calls, which are retried"}
      - alert: MirrorRefusals
        expr: sum without (operation, status) (rate(stardust_s3_requests_total{status=~"400|403"}[5m])) > 0.1
        for: 5m
        annotations: {summary: "The endpoint refuses requests; its log says why"}
      - alert: MirrorErrors
        expr: sum without (operation, status) (rate(stardust_s3_requests_total{status=~"5.."}[5m])) > 0.1
        for: 5m
        annotations: {summary: "The endpoint answers with errors: usually the bucket's"}
