import type { Clock } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { NamesNews } from '../netd/protocol.ts';
import { ALONE_SUBNET } from '../plan/default-bridge.ts';
import { isIn } from '../plan/names.ts';
import { type Forwarded, Forwarder } from './forwarder.ts';
import { answerOf, failed, noSuchName } from './lookup.ts';
import { MOST_STREAM_BYTES, type Query, readQuery, writeAnswer, writeRefusal } from './message.ts';
import { Names } from './records.ts';
import { nameServersAt, type Place } from './resolv-conf.ts';
import type { NetworkNames } from './zone.ts';

/** Others are waited for no longer than this, ms: clients give up after 5 s, and are to hear why. */
const PATIENCE_MS = 4_500;
/** For a name without a dot, ms: it may be one of the machine's neighbours, but rather is a service that is not there yet. */
const SHORT_PATIENCE_MS = 300;

/** Of a task that only its machine is linked to: it finds the names of the world, and no others. */
const none: readonly NetworkNames[] = [];

export interface ResolverOptions {
  readonly clock: Clock;
  /** Who is asked for all other names, in this order, unless a task has name servers of its own. */
  readonly servers: () => Promise<readonly Place[]>;
}

/** The answers to the questions of this node's tasks: what their networks know at once, all else as other name servers say. */
export class Resolver {
  readonly #forwarder: Forwarder;
  #names = new Names('' as NodeId);
  #turn = 0;

  constructor(options: ResolverOptions) {
    this.#forwarder = new Forwarder(options);
  }

  know({ nodeId, isWhole, changed, gone }: Omit<NamesNews, 'kind'>): void {
    if (isWhole) this.#names = new Names(nodeId);
    this.#names.change(gone, changed);
  }

  /** `undefined` where none is due; a promise where others are asked. `client` is the address of who asks. Hot path: bench `dns`. */
  answer(message: Buffer, client: string, isStream: boolean): Buffer | undefined | Promise<Buffer> {
    const networks = this.#names.networksOf(client) ?? (isIn(ALONE_SUBNET, client) ? none : undefined);
    // Strangers are not answered: the address is there for tasks alone.
    if (networks === undefined) return undefined;
    const query = readQuery(message);
    if (query === undefined) return writeRefusal(message);
    const own = answerOf(this.#names, networks, query);
    const answer = own ?? (networks === none || networks.some(({ isOpen }) => isOpen) ? undefined : noSuchName);
    if (answer !== undefined) {
      const mostBytes = isStream ? MOST_STREAM_BYTES : query.mostBytes;
      return writeAnswer(message, query, answer, { mostBytes, turn: this.#turn++ });
    }
    return this.#forward(query, { message, client, isStream });
  }

  async #forward(query: Query, forwarded: Omit<Forwarded, 'mostMs' | 'servers'>): Promise<Buffer> {
    const hasDot = query.name.length > query.name.charCodeAt(0) + 1;
    const own = this.#names.nameServersOf(forwarded.client);
    const servers = own && nameServersAt(own);
    const mostMs = hasDot ? PATIENCE_MS : SHORT_PATIENCE_MS;
    const answer = await this.#forwarder.ask({ ...forwarded, mostMs, servers });
    if (answer !== undefined) return answer;
    return writeAnswer(forwarded.message, query, hasDot ? failed : noSuchName, {
      mostBytes: MOST_STREAM_BYTES,
      turn: 0,
    });
  }
}
