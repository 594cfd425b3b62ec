# The environment for the FastAPI app of docs/guides/python.md. The test mounts that app at /app.
FROM python:3.15-slim
COPY clients/python /tmp/sidelog
COPY examples/apps/fastapi-jobs/requirements.txt /tmp/app.txt
COPY test/apps/fastapi-guide/requirements.txt /tmp/gunicorn.txt
RUN pip install --no-cache-dir --requirement /tmp/app.txt --requirement /tmp/gunicorn.txt /tmp/sidelog
WORKDIR /app
