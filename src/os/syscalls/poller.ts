import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import { assert } from '../../base/index.ts';
import { check, native, SystemCallError } from './native.ts';

/** Constants from uv.h. */
const UV_POLL = 8;
const EVENTS = { readable: 1, writable: 2 } as const;
const ALL_EVENTS = EVENTS.readable | EVENTS.writable;

export type Readiness = keyof typeof EVENTS;

/** The open pollers by the addresses of their handles. */
const listeners = new Map<bigint, (events: number) => void>();
let callback: bigint | undefined;

function sharedCallback(): bigint {
  callback ??= native().library.registerCallback(
    { return: 'void', arguments: ['pointer', 'i32', 'i32'] },
    // After an error, the next read or write reports the cause.
    (handle, status, events) => listeners.get(handle as bigint)?.(status < 0 ? ALL_EVENTS : events),
  );
  return callback;
}

/** Waits in the event loop until a descriptor is ready. Only a pending wait keeps the process alive. */
export class Poller {
  readonly #handle: bigint;
  /** The pending waits by their events. */
  readonly #waits = new Map<number, PromiseWithResolvers<void>>();

  constructor(fd: number) {
    // Node.js aborts the whole process if a worker ends with a handle that it does not know.
    assert(isMainThread, 'only the main thread can poll a descriptor');
    const { ffi, functions } = native();
    this.#handle = functions.malloc(functions.uv_handle_size(UV_POLL));
    if (this.#handle === 0n) throw new SystemCallError('malloc', -constants.errno.ENOMEM);
    const result = functions.uv_poll_init(ffi.getCurrentEventLoop(), this.#handle, fd);
    if (result < 0) functions.free(this.#handle);
    check('uv_poll_init', result);
    listeners.set(this.#handle, (events) => this.#wake(events));
  }

  /** Resolves when the descriptor is ready or has an error, or when the poller is closed. */
  wait(readiness: Readiness): Promise<void> {
    const wait = this.#waits.get(EVENTS[readiness]) ?? Promise.withResolvers();
    this.#waits.set(EVENTS[readiness], wait);
    check('uv_poll_start', this.#update());
    return wait.promise;
  }

  /** Call this once, and before the descriptor is closed. */
  close(): void {
    const { uv_close, free } = native().functions;
    for (const { resolve } of this.#waits.values()) resolve();
    listeners.delete(this.#handle);
    // libuv uses the handle until it calls back with its address.
    uv_close(this.#handle, free.pointer);
  }

  /** This runs inside a native callback, so it must not throw. */
  #wake(events: number): void {
    for (const [event, { resolve }] of this.#waits) {
      if ((event & events) === 0) continue;
      this.#waits.delete(event);
      // Node.js runs the reactions of promises only after its own callbacks.
      setImmediate(resolve);
    }
    this.#update();
  }

  #update(): number {
    const { uv_poll_start, uv_poll_stop } = native().functions;
    let events = 0;
    for (const event of this.#waits.keys()) events |= event;
    return events === 0 ? uv_poll_stop(this.#handle) : uv_poll_start(this.#handle, events, sharedCallback());
  }
}
