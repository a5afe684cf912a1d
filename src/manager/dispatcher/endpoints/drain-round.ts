import type { Cancel, Clock } from '../../../base/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { SilentManagers } from '../liveness/unresponsive-managers.ts';

/** Then a round ends whoever is missing, ms: managers give up their own nodes before that. */
const PATIENCE_MS = 12_000;
/** Between two questions to a manager that is not reached, ms. */
const RETRY_MS = 250;

/** Resolves when no node of that manager does without the change, with the index that it shows by then. */
export type AskManager = (manager: NodeId, change: NetworksChange, signal: AbortSignal) => Promise<number>;

export interface RoundOptions {
  readonly view: View;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly change: NetworksChange;
  readonly ask: AskManager;
  /** Managers that are not waited for; kept up to date. */
  readonly silent: SilentManagers;
  /** Called once: all nodes hold the change, or had the time for it. */
  readonly onKnown: () => void;
}

/** The questions whether all nodes hold a change of their networks. */
export class Round {
  readonly #options: RoundOptions;
  readonly #networks: ReadonlySet<NetworkId>;
  readonly #over = new AbortController();
  /** Managers that have to answer, by the number of the question. */
  readonly #asked = new Map<NodeId, number>();
  /** Nodes that have to find a manager. */
  readonly #absent = new Set<NodeId>();
  readonly #cancelAlarm: Cancel;
  #questions = 0;
  /** Who answered has seen nodes go elsewhere that this manager has not seen go yet. */
  #shownIndex: number;

  constructor(options: RoundOptions) {
    this.#options = options;
    this.#networks = new Set(options.change.networks);
    this.#shownIndex = options.change.index;
    this.#cancelAlarm = options.clock.after(PATIENCE_MS, () => this.#giveUp());
  }

  /** Whether the node is part of a network that changed. */
  concerns({ Internal: { Attachments = [] } }: Node): boolean {
    return Attachments.some(({ Network }) => this.#networks.has(Network));
  }

  awaitNode(nodeId: NodeId): void {
    this.#absent.add(nodeId);
  }

  awaitNodeNoMore(nodeId: NodeId): void {
    this.#absent.delete(nodeId);
  }

  awaitManagerNoMore(manager: NodeId): void {
    this.#asked.delete(manager);
  }

  /** Anew where it was asked before. */
  ask(manager: NodeId): void {
    const { ask, change, clock, silent } = this.#options;
    const { signal } = this.#over;
    if (signal.aborted) return;
    this.#questions += 1;
    const question = this.#questions;
    if (!silent.has(manager)) this.#asked.set(manager, question);
    ask(manager, change, signal).then(
      (index) => {
        silent.delete(manager);
        if (this.#asked.get(manager) === question) this.#asked.delete(manager);
        this.#shownIndex = Math.max(this.#shownIndex, index);
        this.endIfKnown();
      },
      () => {
        const isNewest = this.#asked.get(manager) === question;
        // Why it is not reached its peers and the log tell; here it only counts that it did not answer.
        if (isNewest && !signal.aborted) clock.after(RETRY_MS, () => this.#askAgain(manager, question));
      },
    );
  }

  endIfKnown(): void {
    const isKnown = this.#asked.size === 0 && this.#absent.size === 0 && this.#options.view.index >= this.#shownIndex;
    if (isKnown && !this.#over.signal.aborted) this.#end();
  }

  /** Without a word to anybody. */
  cancel(): void {
    this.#cancelAlarm();
    this.#over.abort();
  }

  #askAgain(manager: NodeId, question: number): void {
    if (this.#asked.get(manager) === question) this.ask(manager);
  }

  #giveUp(): void {
    const [managers, nodes] = [[...this.#asked.keys()], [...this.#absent]];
    this.#options.log.warn({ managers, nodes }, 'tasks stop before all nodes know of it');
    for (const manager of managers) this.#options.silent.add(manager);
    this.#end();
  }

  #end(): void {
    this.cancel();
    this.#options.onKnown();
  }
}
