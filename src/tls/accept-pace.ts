// Node.js accepts one connection in each turn of its event loop. On a busy node, a health probe behind 200 other new
// connections would therefore wait for 200 long turns. While connections wait to be accepted, the established clients
// are suspended, so that the turns are short.
//
// Invariant: a suspension ends with the first turn that accepts nothing, or once it has lasted three times as long as
// the turn before it. The established clients then get a complete turn, so a flood of connections cannot starve them.

/** Connections are accepted fast enough while turns are shorter than this. */
const LONG_TURN_MS = 1;
/** An upper estimate of the time to suspend and resume one socket. A turn that is shorter than that is not long. */
const SOCKET_COST_MS = 0.01;
const SUSPENSION_TURNS_MAX = 3;
/** Turns are measured until this many have accepted nothing, because a burst of connections can have gaps. */
const WATCHED_TURNS = 4;
/** A turn can also be long because the process was paused. */
const SUSPENSION_MS_MAX = 250;

export interface AcceptPacePorts {
  monotonicMs(): number;
  /** Runs `task` after the next poll for input. */
  afterInput(task: () => void): void;
  socketCount(): number;
  /** Stops reading from the established clients. Returns a function that resumes them. */
  suspendClients(): () => void;
}

export class AcceptPace {
  readonly #ports: AcceptPacePorts;
  #hasAccepted = false;
  #turnsToWatch = 0;
  /** When the previous turn ended, or null if it was not watched. */
  #previousEndMs: number | null = null;
  #suspension: { readonly untilMs: number; resume(): void } | null = null;

  constructor(ports: AcceptPacePorts) {
    this.#ports = ports;
  }

  noteAccepted(): void {
    this.#hasAccepted = true;
    if (this.#turnsToWatch === 0) this.#ports.afterInput(this.#endTurn);
    this.#turnsToWatch = 1 + WATCHED_TURNS;
  }

  readonly #endTurn = (): void => {
    const ports = this.#ports;
    const nowMs = ports.monotonicMs();
    const hasAccepted = this.#hasAccepted;
    const turnMs = nowMs - (this.#previousEndMs ?? nowMs);
    this.#hasAccepted = false;
    const isWatching = --this.#turnsToWatch > 0;
    this.#previousEndMs = isWatching ? nowMs : null;
    if (isWatching) ports.afterInput(this.#endTurn);
    if (this.#suspension !== null) {
      if (hasAccepted && nowMs < this.#suspension.untilMs) return;
      this.#suspension.resume();
      this.#suspension = null;
    } else if (hasAccepted && turnMs >= LONG_TURN_MS + SOCKET_COST_MS * ports.socketCount()) {
      const untilMs = nowMs + Math.min(SUSPENSION_TURNS_MAX * turnMs, SUSPENSION_MS_MAX);
      this.#suspension = { untilMs, resume: ports.suspendClients() };
    }
  };
}
