# The build context is the root of the repository, which contains the client library.
FROM python:3.15-slim
WORKDIR /app
COPY clients/python /tmp/sidelog
COPY examples/apps/fastapi-jobs/requirements.txt ./
RUN pip install --no-cache-dir --requirement requirements.txt /tmp/sidelog
COPY examples/apps/fastapi-jobs/app.py ./
USER 1000:1000
CMD ["uvicorn", "app:app", "--host", "0.0.0.0", "--timeout-graceful-shutdown", "3"]
