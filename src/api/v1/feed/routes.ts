import { setImmediate as nextTurn } from 'node:timers/promises';
import { sleep } from '../../../base/index.ts';
import { type FeedKind, type FeedMessage, feedKinds, JSON_LINES } from '../../../contract/index.ts';
import { summarize } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { withoutQuotes } from '../../access/viewer-redaction.ts';
import { type ChangeHistory, type Cursor, formatCursor, parseCursor } from '../../docker/swarm/events/history.ts';
import { apiError } from '../../errors.ts';
import { tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

/** Changes are collected for up to this long. An object that changes several times in between is sent once. */
export const BATCH_MS = 100;
/** An idle feed sends a message this often, so that the client can detect a dead connection. */
const HEARTBEAT_MS = 5_000;
/** The number of objects in one message. It limits both the work per event loop turn and the data buffered per client. */
export const MAX_MESSAGE_OBJECTS = 200;
const MAX_CACHED_OBJECTS = 5_000;

export interface FeedOptions {
  readonly cursor: Cursor | undefined;
  readonly kinds: readonly FeedKind[];
  /** Selects objects by their stack. Nodes belong to no stack and are always sent. */
  readonly includesStack: (stack: string | undefined) => boolean;
  /** Whether the reader gets the output of commands that the errors of a stack quote. The default is true. */
  readonly operates?: (stack: string | undefined) => boolean;
  readonly signal: AbortSignal;
}

export function feedHandlers(ports: ApiPorts, history: ChangeHistory) {
  const feed = new Feed(ports, history);
  return {
    'GET /feed': async ({ queryParams: query, signal, identity }) => {
      const kinds = parseKinds(query.get('kinds'));
      const stacks = new Set(query.getAll('stack'));
      const text = query.get('cursor');
      const cursor = text ? parseCursor(text) : undefined;
      // A manager that cannot catch up may be behind what the client has seen, so it sends a snapshot.
      const isCurrent = await tryCatchUp(ports.swarm, signal);
      const includesStack = (stack = '') =>
        (stacks.size === 0 || stacks.has(stack)) && (identity?.permissions.views(stack) ?? true);
      const operates = (stack: string | undefined) => identity?.permissions.operates(stack) ?? true;
      const chunks = feed.follow({ cursor: isCurrent ? cursor : undefined, kinds, includesStack, operates, signal });
      return {
        kind: 'stream',
        status: 200,
        contentType: JSON_LINES,
        headers: { 'Cache-Control': 'no-store' },
        chunks,
      };
    },
  } satisfies Handlers;
}

function parseKinds(value: string | null): readonly FeedKind[] {
  if (!value) return feedKinds;
  const names = new Set(value.split(','));
  const kinds = feedKinds.filter((kind) => names.has(kind));
  if (kinds.length === names.size) return kinds;
  throw apiError('query-invalid', { name: 'kinds', value, expected: `a list of ${feedKinds.join(', ')}` });
}

interface Encoded {
  readonly stack: string | undefined;
  readonly json: string;
  readonly forViewers: () => string;
}

/** The IDs of the objects of one kind that have to be sent. */
interface Pending {
  readonly kind: FeedKind;
  readonly ids: readonly string[];
  /** The IDs that the client may have, and must remove if their object is gone or has left the selected stacks. */
  readonly known: ReadonlySet<string>;
}

const line = (message: FeedMessage) => `${JSON.stringify(message)}\n`;

/** Splits the IDs of each kind into chunks that fit in one message. `isFirst` is set on the first chunk of a kind. */
function* inChunks(round: readonly Pending[]): Generator<{ chunk: Pending; isFirst: boolean }> {
  for (const pending of round) {
    for (let at = 0; at < pending.ids.length; at += MAX_MESSAGE_OBJECTS) {
      const ids = pending.ids.slice(at, at + MAX_MESSAGE_OBJECTS);
      yield { chunk: { ...pending, ids }, isFirst: at === 0 };
    }
  }
}

/**
 * Serves the feed. Each round lists the IDs that changed since the reader's cursor, and then sends the current state of
 * those objects as fast as the client reads. An object that changes during a round is sent again in the next one.
 */
export class Feed {
  readonly #ports: Pick<ApiPorts, 'clock' | 'swarm'>;
  readonly #history: ChangeHistory;
  /** Objects as encoded at the position `#cachedAt`. Readers wake together, so they share most of this work. */
  readonly #cache = new Map<string, Encoded>();
  #cachedAt = '';

  constructor(ports: Pick<ApiPorts, 'clock' | 'swarm'>, history: ChangeHistory) {
    this.#ports = ports;
    this.#history = history;
  }

  /** Yields one `FeedMessage` per line, until the signal aborts or this node is no longer a manager. */
  async *follow(options: FeedOptions): AsyncGenerator<string> {
    const { clock, swarm } = this.#ports;
    const { signal } = options;
    let { cursor } = options;
    for (let manager = swarm.manager(); manager !== undefined && !signal.aborted; manager = swarm.manager()) {
      const view = manager.view();
      const from = cursor !== undefined && this.#history.covers(view, cursor) ? cursor : undefined;
      const round = options.kinds.map((kind) => this.#pending(view, kind, from, options));
      cursor = this.#history.head(view);
      if (from === undefined) yield line({ Type: 'reset' });
      for (const { chunk, isFirst } of inChunks(round)) {
        if (!isFirst) await nextTurn();
        if (signal.aborted || swarm.manager() !== manager) return;
        const message = this.#changes(manager.view(), chunk, options);
        if (message !== undefined) yield message;
      }
      const Leader = manager.leader();
      yield line({ Type: 'sync', Cursor: formatCursor(cursor), ...(Leader && { Leader }) });
      if (manager.view().index === cursor.index) await this.#waitForChange(signal);
      await sleep(clock, BATCH_MS - (clock.now() % BATCH_MS), signal);
    }
  }

  #pending(view: View, kind: FeedKind, from: Cursor | undefined, { includesStack }: FeedOptions): Pending {
    const known = new Set<string>();
    if (from === undefined) return { kind, ids: Array.from(view.list(kind), ({ ID }) => ID), known };
    const ids = new Set<string>();
    for (const record of this.#history.recordsAfter(from)) {
      if (record.kind !== kind) continue;
      ids.add(record.id);
      if (kind === 'node' || includesStack(record.stack)) known.add(record.id);
    }
    return { kind, ids: [...ids], known };
  }

  #changes(view: View, { kind, ids, known }: Pending, { includesStack, operates }: FeedOptions): string | undefined {
    const position = formatCursor(this.#history.head(view));
    if (position !== this.#cachedAt || this.#cache.size > MAX_CACHED_OBJECTS) this.#cache.clear();
    this.#cachedAt = position;
    const put: string[] = [];
    const remove: Array<{ Kind: FeedKind; ID: string }> = [];
    for (const id of ids) {
      const encoded = this.#cache.get(id) ?? this.#encode(view, kind, id);
      if (encoded !== undefined && (kind === 'node' || includesStack(encoded.stack)))
        put.push(operates?.(encoded.stack) === false ? encoded.forViewers() : encoded.json);
      else if (known.has(id)) remove.push({ Kind: kind, ID: id });
    }
    if (put.length + remove.length === 0) return undefined;
    return `{"Type":"changes","Put":[${put.join(',')}],"Remove":${JSON.stringify(remove)}}\n`;
  }

  #encode(view: View, kind: FeedKind, id: string): Encoded | undefined {
    const summary = summarize(view, kind, id);
    if (summary === undefined) return undefined;
    const stack = summary.Kind === 'node' ? undefined : summary.Stack;
    let concealed: string | undefined;
    const forViewers = () => (concealed ??= JSON.stringify(withoutQuotes(summary, stack, () => false)));
    const encoded = { stack, json: JSON.stringify(summary), forViewers };
    this.#cache.set(id, encoded);
    return encoded;
  }

  async #waitForChange(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const subscriptions = [this.#history.onChange(wake), this.#ports.clock.after(HEARTBEAT_MS, wake)];
    signal.addEventListener('abort', wake);
    await promise;
    signal.removeEventListener('abort', wake);
    for (const cancel of subscriptions) cancel();
  }
}
