import type { Log } from '../../base/index.ts';
import type { Netlink, RecordedTable } from '../../os/index.ts';

/** The tasks of a node have only a few different tables, which depend on their networks. Each takes up to 10 KiB. */
const MAX_TABLES = 256;

export interface TaskTableOptions {
  readonly netlink: Pick<Netlink, 'recordTable' | 'replayTable'>;
  /** Passes a text to `nft` in the namespace at this path. */
  readonly runNft: (namespacePath: string, text: string) => Promise<unknown>;
  readonly log?: Pick<Log, 'warn'> | undefined;
}

/** Creates the nftables tables of tasks. `nft` compiles each different table once, and later tasks get a copy of the result. */
export class TaskTables {
  readonly #options: TaskTableOptions;
  /** The recordings by their text, oldest first. A table that the kernel cannot copy has none. */
  readonly #tables = new Map<string, Promise<RecordedTable | undefined>>();

  constructor(options: TaskTableOptions) {
    this.#options = options;
  }

  /** Applies a text for which `replacesTable` is true, and rejects with the error of `nft` or of the kernel. */
  async replace(namespace: string, text: string): Promise<void> {
    const table = await this.#tables.getOrInsertComputed(text, () => this.#record(text));
    if (table === undefined) await this.#options.runNft(`/run/netns/${namespace}`, text);
    else await this.#options.netlink.replayTable(namespace, table);
    const [oldest] = this.#tables.keys();
    if (oldest !== undefined && this.#tables.size > MAX_TABLES) this.#tables.delete(oldest);
  }

  async #record(text: string): Promise<RecordedTable | undefined> {
    const { netlink, runNft, log } = this.#options;
    const recording = await netlink
      .recordTable((path) => runNft(path, text))
      .catch((error: unknown) => {
        // The cause may be temporary, such as a timeout.
        this.#tables.delete(text);
        throw error;
      });
    if (recording.kind === 'recorded') return recording.table;
    log?.warn({ reason: recording.reason }, 'the kernel cannot copy the rules of a task; running nft for each one');
    return undefined;
  }
}
