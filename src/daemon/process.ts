import { messageOf } from '../base/index.ts';
import { execOutput } from '../os/index.ts';
import type { Log } from './log.ts';

/** The limit for stopping all components. Init systems send SIGKILL after 90 s. */
const STOP_TIMEOUT_MS = 30_000;

export const isRoot = process.getuid?.() === 0;

/** Stops the daemon's components in the reverse order of their start. */
export class Shutdown {
  readonly #log: Log;
  readonly #components: Array<{ readonly name: string; readonly stop: () => Promise<void> }> = [];

  constructor(log: Log) {
    this.#log = log;
  }

  add(name: string, stop: () => Promise<void>): void {
    this.#components.push({ name, stop });
  }

  /** Logs failures and continues. If a disk or the engine hangs, it terminates the process after `STOP_TIMEOUT_MS`. */
  async run(): Promise<void> {
    let stopping = '';
    const timer = setTimeout(() => {
      this.#log.fatal({ what: stopping, timeoutMs: STOP_TIMEOUT_MS }, 'stopping takes too long: ended');
      process.exit(1);
    }, STOP_TIMEOUT_MS);
    for (const { name, stop } of this.#components.toReversed()) {
      stopping = name;
      await stop().catch((error: unknown) => this.#log.error({ what: name, reason: messageOf(error) }, 'stop failed'));
    }
    clearTimeout(timer);
  }
}

/** Logs an unrecoverable error and terminates the process. The next daemon recovers from disk. */
export function exitOnFatal(log: Log, error: Error): never {
  log.fatal({ reason: error.message, cause: messageOf(error.cause) }, 'daemon can not go on');
  process.exit(1);
}

/** Resolves at the first SIGTERM or SIGINT; the second one ends the process at once. */
export function untilSignal(log: Log): Promise<void> {
  process.on('uncaughtException', (error) => {
    log.fatal({ reason: error.message, stack: error.stack }, 'broken assumption');
    process.exit(1);
  });
  return new Promise((resolve) => {
    let isAsked = false;
    const onSignal = (signal: string): void => {
      if (isAsked) process.exit(130);
      isAsked = true;
      log.info({ signal }, 'stopping');
      resolve();
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
}

/** Tells an init system that asked for it; others are not there to be told. */
export function tellReady(log: Log): void {
  if (process.env.NOTIFY_SOCKET === undefined) return;
  execOutput('systemd-notify', ['--ready']).catch((error: unknown) =>
    log.warn({ reason: messageOf(error) }, 'systemd-notify failed'),
  );
}
