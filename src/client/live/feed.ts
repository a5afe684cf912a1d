import { v1 } from '../../contract/index.ts';
import { clientError } from '../errors.ts';
import { linesOf, pause, type StreamTransport } from './transport.ts';

/** An idle feed sends a message every 5 seconds. */
const SILENCE_MS = 12_000;
const RETRY_MS = 1_000;

interface Identified {
  readonly ID: string;
}

/** The fields of the API's `FeedMessage` that this client reads. See docs/reference/api.md. */
type Envelope<Item> =
  | { readonly Type: 'reset' }
  | { readonly Type: 'changes'; readonly Put: readonly Item[]; readonly Remove: readonly Identified[] }
  | { readonly Type: 'sync'; readonly Cursor: string; readonly Leader?: string };

type ItemOf<Message> = Message extends { readonly Put: readonly (infer Item)[] } ? Item & Identified : never;

export interface FeedSync<Item> {
  /** All objects by ID. Later changes modify this map, but a new snapshot goes to a new one. */
  readonly objects: Map<string, Item>;
  /** The ID of the leader. Without one, the objects may be out of date. */
  readonly leader: string | undefined;
  /** Whether a snapshot or a change has arrived since the previous sync. */
  readonly hasChanged: boolean;
}

export interface FeedOptions<Item> {
  /** The kinds of objects to follow. The default is all kinds. */
  readonly kinds?: readonly string[];
  readonly signal: AbortSignal;
  /** Called whenever the objects are complete, so never for a partial snapshot. */
  readonly onSync: (sync: FeedSync<Item>) => void;
  /** Called before each new attempt to connect. If it throws, `followFeed` rejects with that error. */
  readonly onOutage: (error: unknown) => void;
}

/**
 * Follows the cluster's feed until the signal is aborted, and resumes from its cursor after a disconnection. Pass the
 * API's `FeedMessage` as `Message`, so that the compiler checks it against what this client expects.
 */
export async function followFeed<Message extends Envelope<Identified>>(
  transport: StreamTransport,
  { kinds, signal, onSync, onOutage }: FeedOptions<ItemOf<Message>>,
): Promise<void> {
  let objects = new Map<string, ItemOf<Message>>();
  let cursor = '';
  let hasChanged = false;
  const apply = (message: Envelope<ItemOf<Message>>) => {
    if (message.Type === 'reset') {
      cursor = '';
      objects = new Map();
    } else if (message.Type === 'changes') {
      for (const object of message.Put) objects.set(object.ID, object);
      for (const { ID } of message.Remove) objects.delete(ID);
    } else if (message.Type === 'sync') {
      cursor = message.Cursor;
      onSync({ objects, leader: message.Leader, hasChanged });
    }
    hasChanged = message.Type !== 'sync';
  };
  const read = async (active: AbortSignal) => {
    const connection = new AbortController();
    const watch = () => setTimeout(() => connection.abort(clientError('manager-silent')), SILENCE_MS);
    let watchdog = watch();
    try {
      const { chunks } = await transport.open(feedPath(kinds, cursor), AbortSignal.any([active, connection.signal]));
      for await (const lines of linesOf(chunks)) {
        clearTimeout(watchdog);
        watchdog = watch();
        for (const line of lines) apply(JSON.parse(line));
      }
      throw clientError('feed-closed');
    } catch (error) {
      // A transport may report the watchdog's abort as a broken connection.
      throw connection.signal.reason ?? error;
    } finally {
      clearTimeout(watchdog);
      connection.abort();
    }
  };
  while (!signal.aborted) {
    try {
      await transport.whileActive(signal, read);
    } catch (error) {
      onOutage(error);
      await pause(RETRY_MS);
    }
  }
}

function feedPath(kinds: readonly string[] | undefined, cursor: string): string {
  return v1('GET /feed', { query: { kinds: kinds?.join(), cursor: cursor || undefined } }).path;
}
