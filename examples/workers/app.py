# A web app that hands its slow work to workers: python3 app.py [PORT], then POST a name to it.
import http.server, json, os, sys, urllib.request

RECORDS = "http://%s/v1/logs/jobs/records" % os.environ.get("SIDELOG_TO", "127.0.0.1:8400")

class SignUp(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        name = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(errors="replace")
        job = {"key": name, "value": {"to": name}}
        try:
            # When this returns, the job is on disk.
            urllib.request.urlopen(RECORDS, json.dumps(job).encode(), timeout=40).close()
            self.send_response(202)
        except OSError:
            self.send_response(503)
        self.end_headers()

port = int(sys.argv[1]) if sys.argv[1:] else 8000
http.server.ThreadingHTTPServer(("127.0.0.1", port), SignUp).serve_forever()
