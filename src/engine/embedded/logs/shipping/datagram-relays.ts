import type { Writable } from 'node:stream';
import { type Cancel, type Clock, messageOf } from '../../../../base/index.ts';
import {
  type ChildProcess,
  describeExit,
  helperProgram,
  killNow,
  spawn,
  statHostPath,
  TOOL_ENVIRONMENT,
  waitForExit,
} from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';

/** A relay that has sent nothing for this long is idle or stuck, and it is stopped. */
const IDLE_MS = 60_000;

/**
 * Sends to Unix datagram sockets, such as the journal's and /dev/log. Node.js cannot create such a socket, but it can
 * write to one that it inherits. socat therefore connects and starts one helper process for each path.
 */
export class DatagramRelays {
  readonly #clock: Clock;
  readonly #relays = new Map<string, Relay>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the receiving socket has queued each frame as one datagram. */
  async send(path: string, frames: readonly Buffer[]): Promise<void> {
    // A relay is too expensive to start at each retry for a socket that is missing or hangs.
    if (!this.#relays.has(path) && (await statHostPath(path)) === undefined)
      throw embeddedError('log-shipping-failed', { reason: `${path} does not exist` });
    const relay = this.#relays.get(path) ?? new Relay(path, this.#clock, () => this.#relays.delete(path));
    this.#relays.set(path, relay);
    await relay.send(frames);
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#relays.values(), (relay) => relay.stop()));
  }
}

class Relay {
  readonly #child: ChildProcess;
  readonly #pending: PromiseWithResolvers<void>[] = [];
  readonly #exited: Promise<void>;

  constructor(path: string, clock: Clock, onExit: () => void) {
    const { node, file = '-', text } = helperProgram('log-relay');
    // The command is in the environment, because socat would interpret its quotes.
    const RELAY = 'exec "$NODE" "$SCRIPT" ruche-log-relay <&4';
    this.#child = spawn('socat', [`UNIX-CONNECT:${path},type=2`, 'SYSTEM:eval $RELAY,nofork'], {
      env: { ...TOOL_ENVIRONMENT, RELAY, NODE: node, SCRIPT: file },
      stdio: ['ignore', 'ignore', 'pipe', 'ipc', 'pipe'],
      serialization: 'advanced',
      detached: true,
    });
    const startTimer = (): Cancel => clock.after(IDLE_MS, () => void this.stop());
    let cancelTimer = startTimer();
    this.#child.on('message', () => {
      cancelTimer();
      cancelTimer = startTimer();
      this.#pending.shift()?.resolve();
    });
    this.#exited = waitForExit(this.#child)
      .then(describeExit, messageOf)
      .then((reason) => {
        cancelTimer();
        onExit();
        for (const { reject } of this.#pending) reject(embeddedError('log-shipping-failed', { reason }));
      });
    // A write fails only if the process has exited, and its exit gives the reason.
    const script = this.#child.stdio[4] as Writable;
    script.on('error', () => script.destroy()).end(text);
  }

  send(frames: readonly Buffer[]): Promise<void> {
    const sent = Promise.withResolvers<void>();
    this.#child.send(frames, (error) => error && void this.stop());
    this.#pending.push(sent);
    return sent.promise;
  }

  stop(): Promise<void> {
    if (this.#child.pid !== undefined) killNow(-this.#child.pid);
    return this.#exited;
  }
}
