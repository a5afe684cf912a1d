import { parentPort, Worker } from 'node:worker_threads';
import { messageOf } from '../base/index.ts';
import type { ChildProcess } from './exec.ts';
import { type HelperName, helperExit } from './helper-programs.ts';
import { native } from './syscalls/native.ts';

interface Call<Request> {
  readonly id: number;
  readonly request: Request;
}

type Reply<Response> =
  | { readonly id: number; readonly response: Response }
  | { readonly id: number; readonly error: string }
  /** The helper could not initialize and is about to exit. */
  | { readonly startupError: string };

/**
 * Sends requests to a helper process or thread whose entry module calls `serveRequests`.
 *
 * The first request starts the helper. If the helper dies, its pending requests fail and the next request starts a new one. An idle
 * helper does not keep this process alive.
 */
export class HelperSupervisor<Request, Response> {
  readonly #name: HelperName;
  readonly #start: () => Worker | Promise<ChildProcess>;
  #instance: Promise<Instance<Request, Response>> | undefined;
  readonly #idleMs: number | undefined;
  #idleTimer: NodeJS.Timeout | undefined;
  #calls = 0;

  /**
   * @param start Calls `startHelperThread` or `startHelperProcess`.
   * @param idleMs The helper is stopped after this time without a request, to free its memory. By default, it stays.
   */
  constructor(name: HelperName, start: () => Worker | Promise<ChildProcess>, idleMs?: number) {
    this.#idleMs = idleMs;
    this.#name = name;
    this.#start = start;
  }

  /**
   * Rejects if the helper cannot start, dies, or its handler throws.
   *
   * @param hangTimeoutMs A helper that has not responded after this time is killed.
   */
  async call(request: Request, hangTimeoutMs?: number): Promise<Response> {
    clearTimeout(this.#idleTimer);
    this.#calls++;
    let hangTimer: NodeJS.Timeout | undefined;
    try {
      const instance = await this.#running();
      if (hangTimeoutMs !== undefined) hangTimer = setTimeout(() => void instance.kill(), hangTimeoutMs);
      return await instance.call(request);
    } finally {
      clearTimeout(hangTimer);
      this.#calls--;
      if (this.#calls === 0 && this.#idleMs !== undefined)
        this.#idleTimer = setTimeout(() => void this.#stopIdle(), this.#idleMs).unref();
    }
  }

  async #stopIdle(): Promise<void> {
    await this.close();
    // glibc would keep most of the memory of a thread that has ended.
    native().functions.malloc_trim(0n);
  }

  /** Kills the helper and resolves when it has exited. Pending requests fail. */
  async close(): Promise<void> {
    const starting = this.#instance;
    this.#instance = undefined;
    // A failed start has already been reported to the requests that waited for it.
    const instance = await starting?.catch(() => undefined);
    await instance?.kill();
  }

  #running(): Promise<Instance<Request, Response>> {
    if (this.#instance !== undefined) return this.#instance;
    const forget = () => {
      if (this.#instance === starting) this.#instance = undefined;
    };
    const starting = Promise.resolve(this.#start()).then(
      (helper) => new Instance<Request, Response>(this.#name, helper, forget),
    );
    starting.catch(forget);
    this.#instance = starting;
    return starting;
  }
}

/** One run of a helper, with the requests that were sent to it. */
class Instance<Request, Response> {
  readonly #helper: ChildProcess | Worker;
  readonly #pending = new Map<number, PromiseWithResolvers<Response>>();
  readonly #exited: Promise<void>;
  #startupError: string | undefined;
  #isKilled = false;
  #lastId = 0;

  constructor(name: HelperName, helper: ChildProcess | Worker, onExit: () => void) {
    this.#helper = helper;
    const events: NodeJS.EventEmitter = helper;
    events.on('message', (reply: Reply<Response>) => {
      if ('startupError' in reply) this.#startupError = `the ${name} helper could not start: ${reply.startupError}`;
      else if ('error' in reply) this.#take(reply.id)?.reject(new Error(reply.error));
      else this.#take(reply.id)?.resolve(reply.response);
    });
    if (!(helper instanceof Worker)) helper.channel?.unref();
    this.#exited = helperExit(name, helper).then((reason) => {
      onExit();
      for (const id of this.#pending.keys()) this.#take(id)?.reject(new Error(this.#startupError ?? reason));
    });
  }

  call(request: Request): Promise<Response> {
    const call: Call<Request> = { id: ++this.#lastId, request };
    const helper = this.#helper;
    if (helper instanceof Worker) helper.postMessage(call);
    // A process that could not be started has no channel. In both failure cases its exit rejects the request.
    else if (helper.connected) helper.send(call, (error) => error !== null && void this.kill());
    const response = Promise.withResolvers<Response>();
    this.#pending.set(call.id, response);
    helper.ref();
    return response.promise;
  }

  kill(): Promise<void> {
    const helper = this.#helper;
    this.#isKilled = true;
    helper.ref();
    if (helper instanceof Worker) void helper.terminate();
    else if (helper.pid !== undefined) helper.kill('SIGKILL');
    return this.#exited;
  }

  #take(id: number): PromiseWithResolvers<Response> | undefined {
    const response = this.#pending.get(id);
    this.#pending.delete(id);
    if (this.#pending.size === 0 && !this.#isKilled) this.#helper.unref();
    return response;
  }
}

/**
 * For use inside a helper process or thread: serves the requests of a `HelperSupervisor` concurrently. A helper process exits when its
 * parent does.
 *
 * @param initialize Runs before the first request. If it throws, the helper reports the error and exits.
 */
export function serveRequests<Request, Response>(
  handle: (request: Request) => Promise<Response>,
  initialize?: () => void,
): void {
  const send = (reply: Reply<Response>, onSent: () => void = () => undefined) => {
    if (parentPort === null) return void process.send?.(reply, onSent);
    parentPort.postMessage(reply);
    onSent();
  };
  try {
    initialize?.();
  } catch (error) {
    send({ startupError: messageOf(error) }, () => process.exit(1));
    return;
  }
  const events: { on(event: string, listener: (call: Call<Request>) => void): unknown } = parentPort ?? process;
  events.on('message', ({ id, request }) => {
    handle(request).then(
      (response) => send({ id, response }),
      (error: unknown) => send({ id, error: messageOf(error) }),
    );
  });
  events.on('disconnect', () => process.exit(0));
}
