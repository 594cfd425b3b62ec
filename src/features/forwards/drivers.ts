// Creates the parts of a forward that depend on the kind of its target.
import type { ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import { warnOfPossibleDoubles } from './chains.ts';
import { HttpSender } from './http-target/http-sender.ts';
import { RunAhead } from './http-target/run-ahead.ts';
import { httpLetterSender, type LetterSender, SidelogLetterSender } from './redrive/senders.ts';
import type { RunnerPorts } from './runner.ts';
import type { Sender, SenderParts } from './sender.ts';
import { SidelogSender } from './sidelog-target/sidelog-sender.ts';
import { TargetWatch } from './sidelog-target/target-watch.ts';
import { UpstreamCheck } from './sidelog-target/upstream-check.ts';
import type { Upstream } from './upstream.ts';

/** How one forward sends to its target, for one term. */
export interface TargetDriver {
  readonly sender: Sender;
  readonly letterSender: LetterSender;
  /** Present if the target can be asked which records it has. */
  readonly check?: UpstreamCheck;
  /** Present if the target may be a log of this cluster. */
  readonly watch?: TargetWatch;
  /** Present if the forward may send from a position that is not committed. */
  readonly runAhead?: RunAhead | undefined;
  /** Called once, before the first request. */
  begin?(row: ForwardRow): void;
}

export function driverFor(upstream: Upstream, parts: SenderParts, ports: RunnerPorts): TargetDriver {
  const { settings, replica, clockMs } = parts;
  switch (upstream.kind) {
    case 'http':
      return {
        sender: new HttpSender(parts, upstream),
        letterSender: httpLetterSender(parts, upstream),
        runAhead: replica.context.offsite?.holdsAcks === true ? new RunAhead(replica) : undefined,
        begin: (row) => warnOfPossibleDoubles(parts, row),
      };
    case 'sidelog': {
      const check = new UpstreamCheck(ports.deadlines, clockMs);
      const watch = new TargetWatch(settings, replica, ports);
      const sender = new SidelogSender(parts, upstream, check, watch);
      return { sender, letterSender: new SidelogLetterSender(parts, upstream), check, watch };
    }
    case 'kafka':
      return upstream.createDriver(parts, ports);
  }
}
