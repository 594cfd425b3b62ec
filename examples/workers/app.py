# A web app that hands its slow work to workers: python3 app.py [PORT], then POST a name to it.
import http.server
import os
import sys

# The next line is not needed once the library is installed.
sys.path.append(os.path.join(os.path.dirname(__file__), "../clients"))
import sidelog

client = sidelog.connect(wait=0, patience=30)


class SignUp(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        name = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(errors="replace")
        try:
            client.append("jobs", {"to": name}, key=name)  # When this returns, the job is on disk.
            self.send_response(202)
        except ValueError:  # The name is too long for a key.
            self.send_response(400)
        except sidelog.Error:
            self.send_response(503)
        self.end_headers()


port = int(sys.argv[1]) if sys.argv[1:] else 8000
http.server.ThreadingHTTPServer(("127.0.0.1", port), SignUp).serve_forever()
