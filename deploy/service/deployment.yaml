# Three machines for the image of ./Containerfile. No cluster has run this file yet.
# A test runs the image's command line with these settings.
#
# Set the image and BUCKET_URL below. Then:
#
#   stardust create s3://backups/media
#   kubectl create secret generic media-bucket --from-env-file=bucket.env
#   kubectl apply -f deployment.yaml
#
# bucket.env sets AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
# The tutorial's application has no login, so keep it inside the cluster.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: media
spec:
  replicas: 3
  selector:
    matchLabels:
      app: media
  template:
    metadata:
      labels:
        app: media
    spec:
      # 5 seconds for preStop, 30 for gunicorn's requests, and 20 for replicate.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
      containers:
        - name: media
          image: media
          env:
            - name: BUCKET_URL
              value: s3://backups/media
            - name: HOSTS
              value: media 127.0.0.1
            # A pod cannot see its volume's sizeLimit. Leave room for the tables and for uploads.
            - name: CACHE_SIZE
              value: 2GB
          envFrom:
            - secretRef:
                name: media-bucket
          ports:
            - name: http
              containerPort: 8000
          # gunicorn starts only once the file is ready.
          readinessProbe:
            tcpSocket:
              port: http
          lifecycle:
            # Requests still arrive for a moment after a pod is told to stop.
            preStop:
              exec:
                command: [sleep, "5"]
          volumeMounts:
            - name: cache
              mountPath: /home/media/data
      volumes:
        # The bucket has every acknowledged write, so no disk needs to outlast its pod.
        - name: cache
          emptyDir:
            sizeLimit: 5Gi
---
apiVersion: v1
kind: Service
metadata:
  name: media
spec:
  selector:
    app: media
  ports:
    - port: 80
      targetPort: http
