// The shell function with which the templates of `init` wait for a server.
import { buildPreface } from '../wire/frame.ts';

/** An open port is not enough, because a server may refuse connections while it recovers. */
export const READY_FUNCTION = `# ready HOST PORT PID waits for up to 60 s until the server accepts a preface. It fails as soon as the process exits.
ready() {
  node -e 'const [host, port, pid] = process.argv.slice(1);
    setTimeout(() => process.exit(1), 60000);
    (function dial() {
      try { process.kill(Number(pid), 0); } catch { process.exit(1); }
      const socket = require("net").connect(port, host).on("error", () => {});
      socket.write(Buffer.from("${buildPreface().toString('hex')}", "hex"));
      socket.on("close", () => setTimeout(dial, 50)).on("data", (response) => {
        if (response.length >= 8 && response.readUInt16BE(6) === 0) process.exit(0);
        socket.destroy();
      });
    })()' "$1" "$2" "$3"
}`;
