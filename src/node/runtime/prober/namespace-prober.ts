import { isIPv4 } from 'node:net';
import { createInterface } from 'node:readline';
import { getSystemErrorMessage } from 'node:util';
import type { ProbeRequest, ProbeResult, Prober } from '../../../agent/index.ts';
import { type Cancel, type Clock, formatMs, messageOf } from '../../../base/index.ts';
import { isRouteHost } from '../../../model/index.ts';
import {
  type ChildProcess,
  describeExit,
  type ExecError,
  readScript,
  spawn,
  TOOL_ENVIRONMENT,
  waitForExit,
} from '../../../os/index.ts';
import { describeListeners } from './listeners.ts';

/** The number of the setns system call on each architecture that Ruche supports. */
const SETNS: Readonly<Partial<Record<NodeJS.Architecture, number>>> = { x64: 308, arm64: 268 };
/** The helper enforces the timeouts. It is killed if it takes this much longer to answer, in milliseconds. */
const HANG_MARGIN_MS = 30_000;
/** The pause before a helper that has failed is started again, in milliseconds. */
const RESTART_DELAY_MS = 2_000;
const MAX_STDERR_BYTES = 200;

interface Pending {
  readonly request: ProbeRequest;
  readonly resolve: (result: ProbeResult) => void;
  readonly cancelTimer: Cancel;
}

/** Runs probes inside the network namespaces of tasks. One helper process serves all tasks, and it starts on demand. */
export class NamespaceProber implements Prober {
  readonly #clock: Clock;
  readonly #program: string;
  readonly #pending = new Map<string, Pending>();
  #helper: ChildProcess | undefined;
  #failure: { readonly message: string; readonly until: number } | undefined;
  #lastId = 0;

  /** @param program The Perl interpreter. */
  constructor(clock: Clock, program = 'perl') {
    this.#clock = clock;
    this.#program = program;
  }

  probe(request: ProbeRequest): Promise<ProbeResult> {
    const { sandbox, target, origin, timeoutMs } = request;
    if (sandbox === undefined || !/^\/[\x20-\x7e]+$/.test(sandbox.path) || !isIPv4(sandbox.address))
      return Promise.resolve(error('the engine reports no network namespace for the task'));
    if (origin !== undefined && !isRouteHost(origin.Host))
      return Promise.resolve(error('the host name of the route is invalid'));
    if (this.#failure !== undefined && this.#clock.now() < this.#failure.until)
      return Promise.resolve(error(this.#failure.message));
    try {
      this.#helper ??= this.#start();
    } catch (cause) {
      return Promise.resolve(error(this.#fail(messageOf(cause))));
    }
    const id = String(++this.#lastId);
    const { promise, resolve } = Promise.withResolvers<ProbeResult>();
    // The timeout applies to the connection, and again to the response.
    const cancelTimer = this.#clock.after(2 * timeoutMs + HANG_MARGIN_MS, () => this.#fail('it does not respond'));
    this.#pending.set(id, { request, resolve, cancelTimer });
    const modes = { tcp: request.namesListeners ? '+' : '-', h2c: 'h2c' };
    const path = target.protocol === 'http' ? target.path : modes[target.protocol];
    const originUrl = origin === undefined ? '-' : `${origin.Scheme}://${origin.Host}`;
    const { stdin } = this.#helper;
    // The probes of one turn of the event loop share a write.
    if (stdin?.writableCorked === 0) {
      stdin.cork();
      setImmediate(() => stdin.uncork());
    }
    stdin?.write(`${id} ${timeoutMs} ${sandbox.address} ${target.port} ${path} ${originUrl} ${sandbox.path}\n`);
    return promise;
  }

  release(): void {
    this.#stop('the probe was canceled');
  }

  #start(): ChildProcess {
    const setns = SETNS[process.arch];
    if (setns === undefined) throw new Error(`it does not support ${process.arch}`);
    const helper = spawn(this.#program, ['-e', readScript('prober.pl'), String(setns)], {
      env: TOOL_ENVIRONMENT,
      cwd: '/',
    });
    void waitForExit(helper, MAX_STDERR_BYTES)
      .then(describeExit, (cause: ExecError) => `${cause.reason}: check that Perl is installed`)
      .then((reason) => {
        if (this.#helper === helper) this.#fail(reason);
      });
    // A write fails only if the helper has exited, and the exit reports why.
    helper.stdin?.on('error', () => undefined);
    // A process that could not be started for lack of file descriptors has no streams.
    if (helper.stdout) createInterface({ input: helper.stdout }).on('line', (line) => this.#onAnswer(line));
    return helper;
  }

  #onAnswer(line: string): void {
    const [id = '', kind = '', ...words] = line.split(' ');
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    this.#pending.delete(id);
    pending.cancelTimer();
    pending.resolve(toResult(pending.request, kind, words.join(' ')));
  }

  #fail(reason: string): string {
    const message = `the probe helper failed: ${reason.replaceAll('\n', ' ')}`;
    this.#failure = { message, until: this.#clock.now() + RESTART_DELAY_MS };
    this.#stop(message);
    return message;
  }

  #stop(message: string): void {
    if (this.#helper?.pid !== undefined) this.#helper.kill('SIGKILL');
    this.#helper = undefined;
    for (const { resolve, cancelTimer } of this.#pending.values()) {
      cancelTimer();
      resolve(error(message));
    }
    this.#pending.clear();
  }
}

function error(message: string): ProbeResult {
  return { outcome: 'error', message };
}

function toResult({ target: { port, protocol }, timeoutMs }: ProbeRequest, kind: string, detail: string): ProbeResult {
  const failure = (message: string): ProbeResult => ({ outcome: 'failure', message });
  if (protocol === 'h2c' && ['invalid', 'closed', 'timeout'].includes(kind))
    return failure(
      `port ${port} does not respond with HTTP/2; if it serves HTTP/1.1, remove the protocol h2c from the route`,
    );
  switch (kind) {
    case 'connected':
      return { outcome: 'success', message: `port ${port} accepts connections` };
    case 'status':
      return { outcome: Number(detail) < 400 ? 'success' : 'failure', message: `HTTP status ${detail}` };
    case 'invalid':
      return failure(`the response from port ${port} is not HTTP/1.1`);
    case 'closed':
      return failure(`port ${port} closed the connection without an HTTP response`);
    case 'timeout':
      return failure(`no response from port ${port} within ${formatMs(timeoutMs)}`);
    case 'errno': {
      const [errno, marker, ...listeners] = detail.split(' ');
      const reason = `${getSystemErrorMessage(-Number(errno))} on port ${port}`;
      return failure(marker === undefined ? reason : `${reason}; ${describeListeners(listeners, port)}`);
    }
    default:
      return error(detail);
  }
}
