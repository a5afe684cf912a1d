import { type ErrorCode, type Instant, type Random, RucheError } from '../../../src/base/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { Request } from '../plan/request.ts';
import type { Process } from '../virtual/index.ts';
import { ABSENT, type Ledger, networkValue, nodeValue } from './ledger.ts';
import { requestOf } from './service-spec.ts';
import { transactionOf } from './transactions.ts';

/** As often as the API decides anew after a conflict. */
const MAX_ATTEMPTS = 10;

export interface Server {
  readonly manager: Manager;
  readonly process: Process;
}

export interface ClientOptions {
  readonly ledger: Ledger;
  readonly random: Random;
  /** The manager that gets the next request. */
  readonly server: () => Server | undefined;
  readonly note: (who: string, what: string) => void;
  readonly count: (what: string) => void;
  readonly answersEarly: boolean;
}

/** Sends requests as the API's handlers would, one at a time for each object, and remembers in the ledger what it was told. */
export class Client {
  readonly #options: ClientOptions;
  /** What requests are about that have no answer yet, and who is to give it. */
  readonly #underWay = new Map<string, Manager>();
  #requests = 0;

  constructor(options: ClientOptions) {
    this.#options = options;
  }

  send(request: Request): void {
    const { server, note, count } = this.#options;
    const number = ++this.#requests;
    const key = keyOf(request);
    const target = server();
    if (target === undefined || this.#underWay.has(key)) {
      count(target === undefined ? 'request without manager' : 'request behind another');
      return;
    }
    this.#underWay.set(key, target.manager);
    count(`request ${request.kind}`);
    note('client', `${number} ${textOf(request)}`);
    this.#carryOut(target, request, { number, key }).then((answer) => {
      if (this.#underWay.get(key) === target.manager) this.#underWay.delete(key);
      note('client', `${number} ${answer}`);
      count(`answer ${answer}`);
    });
  }

  /** The manager is gone: nobody will ever answer what is under way. Not while it stops, for it may answer until its end. */
  serverLost(manager: Manager): void {
    const lost = [...this.#underWay].filter(([, server]) => server === manager);
    if (lost.length > 0) this.#options.count('answer lost');
    for (const [key] of lost) this.#underWay.delete(key);
  }

  async #carryOut({ manager, process }: Server, request: Request, { number, key }: { number: number; key: string }) {
    const { ledger, random, answersEarly } = this.#options;
    let [before, after] = ['', ''];
    const build = (view: View, now: Instant): Transaction => {
      const transaction = transactionOf(view, request, number, { random, now });
      before = valueBefore(view, request);
      after = valueAfter(transaction);
      ledger.begin(key, after, before);
      if (answersEarly) ledger.acknowledge(key, after, manager.view().index);
      return transaction;
    };
    try {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        // What a follower shows may be old.
        await process.receive(manager.readBarrier());
        const outcome = await process.receive(manager.update(build));
        if (outcome.applied) {
          ledger.acknowledge(key, after, manager.view().index);
          return 'done';
        }
        ledger.refuse(key, after, before);
        // The next try may be turned down before it asks for anything.
        after = '';
      }
      return 'changed meanwhile';
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      if (isUnclear(error.code)) return error.code;
      if (after !== '') ledger.refuse(key, after, before);
      return error.code;
    }
  }
}

/** Codes that leave open whether the change is made. */
function isUnclear(code: ErrorCode): boolean {
  return code === 'outcome-unknown';
}

/** What a request is about: one at a time of each. */
function keyOf(request: Request): string {
  if ('node' in request) return `node ${request.node}`;
  return 'network' in request ? `network ${request.network}` : `service ${request.service}`;
}

function valueBefore(view: View, request: Request): string {
  if ('network' in request) return networkValue(view.byName('network', request.network)[0]);
  if ('node' in request) return nodeValue(view.byName('node', request.node)[0]);
  const [service] = view.byName('service', request.service);
  return service === undefined ? ABSENT : requestOf(service.Spec);
}

function valueAfter({ changes: [change] }: Transaction): string {
  if (change?.kind !== 'put') return ABSENT;
  if (change.table === 'node') return nodeValue(change.object);
  if (change.table === 'network') return networkValue(change.object);
  return change.table === 'service' ? requestOf(change.object.Spec) : ABSENT;
}

function textOf(request: Request): string {
  const { kind, ...rest } = request;
  return `${kind} ${JSON.stringify(rest)}`;
}
