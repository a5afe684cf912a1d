import { messageOf } from '../base/index.ts';
import { exec, execOutput } from '../os/index.ts';
import type { Log } from './log.ts';

/** The limit for stopping all components. Init systems send SIGKILL after 90 s. */
const STOP_TIMEOUT_MS = 30_000;
const SYSTEMCTL_TIMEOUT_MS = 10_000;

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
      this.#log.fatal({ component: stopping, timeoutMs: STOP_TIMEOUT_MS }, 'shutdown timed out; exiting');
      process.exit(1);
    }, STOP_TIMEOUT_MS);
    for (const { name, stop } of this.#components.toReversed()) {
      stopping = name;
      await stop().catch((error: unknown) =>
        this.#log.error({ component: name, reason: messageOf(error) }, 'failed to stop component'),
      );
    }
    clearTimeout(timer);
  }
}

/** Logs an unrecoverable error and terminates the process. The next daemon recovers from disk. */
export function exitOnFatal(log: Log, error: Error): never {
  log.fatal({ reason: error.message, cause: messageOf(error.cause) }, 'unrecoverable error; exiting');
  process.exit(1);
}

/** Node.js throws this after it has closed a file that nothing refers to. That is a bug, but no state is damaged. */
function isLeakedFile({ message }: Error): boolean {
  return message.startsWith('A FileHandle object was closed during garbage collection');
}

/** Resolves on the first SIGTERM or SIGINT. A second signal terminates the process immediately. */
export function waitForSignal(log: Log): Promise<void> {
  process.on('uncaughtException', (error) => {
    if (isLeakedFile(error)) return log.error({ reason: error.message }, 'a file was not closed');
    log.fatal({ reason: error.message, stack: error.stack }, 'uncaught exception');
    process.exit(1);
  });
  return new Promise((resolve) => {
    let isStopping = false;
    const onSignal = (signal: string): void => {
      if (isStopping) process.exit(130);
      isStopping = true;
      log.info({ signal }, 'stopping');
      resolve();
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
}

/** Notifies systemd that the daemon is ready, if systemd asked for notifications. */
export function notifyReady(log: Log): void {
  if (process.env.NOTIFY_SOCKET === undefined) return;
  execOutput('systemd-notify', ['--ready']).catch((error: unknown) =>
    log.warn({ reason: messageOf(error) }, 'systemd-notify failed'),
  );
}

/** Reports whether systemd stops the daemon because the host shuts down or reboots, unlike for a restart or an upgrade. */
export async function isHostShuttingDown(log: Log): Promise<boolean> {
  if (process.env.NOTIFY_SOCKET === undefined) return false;
  try {
    // The exit code is not zero in any state but `running`.
    const { stdout } = await exec('systemctl', ['is-system-running'], { timeoutMs: SYSTEMCTL_TIMEOUT_MS });
    return stdout.trim() === 'stopping';
  } catch (error) {
    log.warn({ reason: messageOf(error) }, 'cannot tell whether the host is shutting down, so no standby takes over');
    return false;
  }
}
