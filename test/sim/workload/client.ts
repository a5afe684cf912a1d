import { type ErrorCode, type Instant, type Random, RucheError } from '../../../src/base/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { Request, StackAction } from '../plan/request.ts';
import type { Process } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import { ABSENT, type Ledger, networkValue, nodeValue } from './ledger.ts';
import { requestLabel } from './service-spec.ts';
import { sendStackAction } from './stacks.ts';
import { buildTransaction } from './transactions.ts';

/** Matches the number of times that the API retries after a conflict. */
const MAX_ATTEMPTS = 10;

export interface Server {
  readonly manager: Manager;
  readonly process: Process;
}

export interface ClientOptions {
  readonly ledger: Ledger;
  readonly random: Random;
  /** Picks the manager that receives the next request. */
  readonly server: () => Server | undefined;
  readonly trace: (source: string, message: string) => void;
  readonly count: (message: string) => void;
  readonly respondsEarly: boolean;
}

/** Submits requests as the API handlers would, one at a time per object, and records the responses in the ledger. */
export class Client {
  readonly #options: ClientOptions;
  /** Maps the key of each object with an in-flight request to the manager that handles the request. */
  readonly #inFlight = new Map<string, Manager>();
  #requestCount = 0;

  constructor(options: ClientOptions) {
    this.#options = options;
  }

  /** Picks a manager for a request that the ledger does not track. */
  server(): Server | undefined {
    return this.#options.server();
  }

  send(request: Request): void {
    const { server, trace, count } = this.#options;
    const requestNumber = ++this.#requestCount;
    const key = objectKey(request);
    const target = server();
    if (target === undefined || this.#inFlight.has(key)) {
      count(target === undefined ? 'request without manager' : 'request skipped while another is in flight');
      return;
    }
    this.#inFlight.set(key, target.manager);
    count(`request ${request.kind}`);
    trace('client', `${requestNumber} ${formatRequest(request)}`);
    void this.#execute(target, request, { requestNumber, key }).then((response) => {
      if (this.#inFlight.get(key) === target.manager) this.#inFlight.delete(key);
      trace('client', `${requestNumber} ${response}`);
      count(`response ${response}`);
    });
  }

  /** Sends a request for a stack. Several may be in flight, because the cluster must refuse a second deployment itself. */
  sendForStack(action: StackAction, world: World): void {
    const { server, random, trace, count } = this.#options;
    const target = server();
    if (target === undefined) {
      count('request without manager');
      return;
    }
    const requestNumber = ++this.#requestCount;
    trace('client', `${requestNumber} ${JSON.stringify(action)}`);
    void sendStackAction(target, action, random, world).then((response) => {
      trace('client', `${requestNumber} ${response}`);
      count(`response to ${action.kind} of a stack: ${response}`);
    });
  }

  /**
   * Abandons the in-flight requests of a manager that has exited. Do not call this while it is still stopping, because
   * it can still respond.
   */
  onServerLost(manager: Manager): void {
    const lost = [...this.#inFlight].filter(([, server]) => server === manager);
    if (lost.length > 0) this.#options.count('response lost');
    for (const [key] of lost) this.#inFlight.delete(key);
  }

  async #execute(
    { manager, process }: Server,
    request: Request,
    { requestNumber, key }: { requestNumber: number; key: string },
  ) {
    const { ledger, random, respondsEarly } = this.#options;
    let [before, after] = ['', ''];
    const build = (view: View, now: Instant): Transaction => {
      const transaction = buildTransaction(view, request, requestNumber, { random, now });
      before = valueBefore(view, request);
      after = valueAfter(transaction);
      ledger.recordRequest(key, after, before, rollbackTargetOf(transaction));
      if (respondsEarly) ledger.acknowledge(key, after, manager.view().index);
      return transaction;
    };
    try {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        // A follower's state may be stale.
        await process.receive(manager.readBarrier());
        const outcome = await process.receive(manager.update(build));
        if (outcome.applied) {
          ledger.acknowledge(key, after, manager.view().index);
          return 'done';
        }
        ledger.reject(key, after, before);
        // The next attempt may be rejected before it proposes anything.
        after = '';
      }
      return 'conflict';
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      if (isIndeterminate(error.code)) return error.code;
      if (after !== '') ledger.reject(key, after, before);
      return error.code;
    }
  }
}

/** Returns whether the error leaves it unknown if the write was committed. */
function isIndeterminate(code: ErrorCode): boolean {
  return code === 'outcome-unknown';
}

/** Returns the key of the object that a request targets. Only one request per key is in flight. */
function objectKey(request: Request): string {
  if ('node' in request) return `node ${request.node}`;
  return 'network' in request ? `network ${request.network}` : `service ${request.service}`;
}

function valueBefore(view: View, request: Request): string {
  if ('network' in request) return networkValue(view.byName('network', request.network)[0]);
  if ('node' in request) return nodeValue(view.byName('node', request.node)[0]);
  const [service] = view.byName('service', request.service);
  return service === undefined ? ABSENT : requestLabel(service.Spec);
}

function rollbackTargetOf({ changes: [change] }: Transaction): string {
  const previous = change?.kind === 'put' && change.table === 'service' ? change.object.PreviousSpec : undefined;
  return previous === undefined ? ABSENT : requestLabel(previous);
}

function valueAfter({ changes: [change] }: Transaction): string {
  if (change?.kind !== 'put') return ABSENT;
  if (change.table === 'node') return nodeValue(change.object);
  if (change.table === 'network') return networkValue(change.object);
  return change.table === 'service' ? requestLabel(change.object.Spec) : ABSENT;
}

function formatRequest(request: Request): string {
  const { kind, ...rest } = request;
  return `${kind} ${JSON.stringify(rest)}`;
}
