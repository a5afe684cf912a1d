import { type Cancel, type Clock, LineBuffer, messageOf } from '../../base/index.ts';
import type { Netlink } from '../../os/index.ts';
import { linkedNamespaces, withoutLinks } from '../plan/diff.ts';
import type { Item } from '../plan/items.ts';
import { HOST_NAMESPACE } from '../plan/names.ts';
import type { NodePlan } from '../plan/plan.ts';
import { DriftPoller } from './drift-poller.ts';
import { expectedChanges, parseEvent } from './events.ts';
import type { Follow, FollowHandlers } from './follow.ts';
import { detectForeignChanges } from './nft-events.ts';
import type { Sysctls } from './sysctls.ts';

/** The delay between the first sign of drift and the report. Both manual and Ruche's changes take several steps. */
const SETTLE_MS = 250;
/** The minimum time between two reports, so that a process that keeps undoing the plan cannot saturate a CPU. */
const MIN_REPORT_INTERVAL_MS = 1_000;
/** The delay before a monitor that has exited is restarted. */
const RETRY_MS = 5_000;

/** Monitors links, addresses, routes and neighbors in all namespaces that have an ID on the host. */
const MONITOR = ['ip', '-o', 'monitor', 'all-nsid', 'link', 'address', 'route', 'neigh', 'netconf'];

export interface KernelWatchOptions {
  readonly follow: Follow;
  readonly followRules: (handlers: FollowHandlers) => Cancel;
  readonly sysctls: Sysctls;
  readonly netlink: Pick<Netlink, 'assignNamespaceIds'>;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  /** Whether this is the namespace of a task, and it does not exist. Its links are then expected to be missing. */
  readonly isMissingTask: (namespace: string) => boolean;
  /** Called when these namespaces no longer match the plan. `undefined` means any namespace that has nft rules. */
  readonly onDrift: (namespaces: readonly string[] | undefined) => void;
}

/**
 * Detects drift from the plan by watching kernel events. Ruche's own changes end in the planned state, so they are not
 * reported. A `DriftPoller` covers the sysctls, and is the only work done while nothing
 * changes.
 */
export class KernelWatch {
  readonly #options: KernelWatchOptions;
  readonly #poller: DriftPoller;
  #plan: NodePlan = new Map();
  /** The planned state of each subject, by namespace. It is computed when the first event for a namespace arrives. */
  readonly #expected = new Map<string, ReadonlyMap<string, string | undefined>>();
  /** Namespace names by ID (nsid). */
  #namespaces: ReadonlyMap<number, string> = new Map();
  /**
   * Set after drift, because a recreated namespace has a new ID. The known IDs stay in use until the repair is complete.
   * Otherwise, a change to another namespace during the repair would go unnoticed until the next full resync.
   */
  #mayHaveStaleIds = false;
  /** The subjects that differ from the plan, by namespace. */
  readonly #drifted = new Map<string, Set<string>>();
  /** Set when nft rules changed in an unknown namespace. The shared namespaces are checked first, and then all. */
  #lostRules: 'shared' | 'everywhere' | undefined;
  #ruleTransactions = 0;
  #isChanging = false;
  readonly #monitors = new Map<string, Cancel>();
  #cancelReport: Cancel | undefined;

  constructor(options: KernelWatchOptions) {
    this.#options = options;
    this.#poller = new DriftPoller(options);
  }

  /** Sets a new plan. No drift is reported until `resume`, because the plan is still being applied. */
  expect(plan: NodePlan): void {
    this.#plan = plan;
    this.#expected.clear();
    // A namespace that returns to the plan may have been recreated, with a new ID.
    this.#namespaces = new Map([...this.#namespaces].filter(([, name]) => plan.has(name)));
    this.#isChanging = true;
    this.#poller.expect(plan);
    if (this.#monitors.size > 0) return;
    const onLost = () => {
      this.#lostRules = 'shared';
      this.#scheduleReport();
    };
    const onCommit = () => void this.#ruleTransactions++;
    const { follow, followRules } = this.#options;
    this.#startMonitor('links', (end) => follow(MONITOR, { data: byLine((line) => this.#handleLine(line)), end }));
    this.#startMonitor('rules', (end) => followRules({ data: detectForeignChanges(onLost, onCommit), end }));
  }

  /**
   * Resumes reporting after the plan has been applied. Assigns IDs to new namespaces, so that the kernel sends their
   * events.
   */
  async resume(): Promise<void> {
    const { isMissingTask, netlink, log } = this.#options;
    this.#isChanging = false;
    this.#poller.resume();
    this.#scheduleReport();
    const registered = new Set([HOST_NAMESPACE, ...(this.#mayHaveStaleIds ? [] : this.#namespaces.values())]);
    this.#mayHaveStaleIds = false;
    const unregistered = [...this.#plan.keys()].filter((name) => !registered.has(name) && !isMissingTask(name));
    if (unregistered.length === 0) return;
    try {
      const queried = new Set(unregistered);
      const assigned = await netlink.assignNamespaceIds(unregistered);
      const unchanged = [...this.#namespaces].filter(([, name]) => !queried.has(name));
      this.#namespaces = new Map([...unchanged, ...assigned]);
    } catch (error) {
      this.#mayHaveStaleIds = true;
      log.warn({ error: messageOf(error) }, 'failed to assign namespace IDs; drift detection may be delayed');
    }
  }

  /** The namespaces that are being watched. */
  get namespaces(): readonly string[] {
    return [...this.#plan.keys()];
  }

  /** The number of nft transactions that the kernel has announced, from any program and in any watched namespace. */
  get ruleTransactions(): number {
    return this.#ruleTransactions;
  }

  close(): void {
    this.#poller.close();
    for (const cancel of this.#monitors.values()) cancel();
    this.#monitors.clear();
    this.#namespaces = new Map();
    this.#cancelReport?.();
    this.#cancelReport = undefined;
    this.#drifted.clear();
    this.#lostRules = undefined;
  }

  #startMonitor(monitor: string, start: (end: FollowHandlers['end']) => Cancel): void {
    const { clock, log } = this.#options;
    const end = (reason: string) => {
      log.warn({ monitor, reason }, 'network monitor exited; drift detection may be delayed');
      this.#monitors.set(
        monitor,
        clock.after(RETRY_MS, () => this.#startMonitor(monitor, start)),
      );
    };
    this.#monitors.set(monitor, start(end));
  }

  #handleLine(line: string): void {
    const event = parseEvent(line);
    if (event === undefined) return;
    const { namespaceId, subject, state } = event;
    const namespace = namespaceId === undefined ? HOST_NAMESPACE : this.#namespaces.get(namespaceId);
    if (namespace === undefined) return;
    const planned = this.#plannedIn(namespace);
    if (!planned.has(subject)) return;
    const drifted = this.#drifted.get(namespace) ?? new Set();
    if (state === planned.get(subject)) drifted.delete(subject);
    else this.#drifted.set(namespace, drifted.add(subject));
    if (drifted.size > 0) this.#scheduleReport();
  }

  /**
   * Returns the host namespace and the sandboxes. There are few of them, whereas reading every task's namespace takes
   * seconds on a busy host.
   */
  #sharedNamespaces(): readonly string[] {
    const hasBridge = (items: readonly Item[]) => items.some((item) => item.kind === 'link' && item.type === 'bridge');
    return [...this.#plan].flatMap(([namespace, items]) =>
      namespace === HOST_NAMESPACE || hasBridge(items) ? [namespace] : [],
    );
  }

  #plannedIn(namespace: string): ReadonlyMap<string, string | undefined> {
    const cached = this.#expected.get(namespace);
    if (cached !== undefined) return cached;
    const expected = (this.#plan.get(namespace) ?? []).flatMap(expectedChanges);
    const planned = new Map<string, string | undefined>();
    const ambiguous = new Set<string>();
    for (const { subject, state } of expected) {
      if (planned.has(subject)) ambiguous.add(subject);
      planned.set(subject, state);
    }
    // If several links have the same address, an event does not show which link lost it. The removal of the link is
    // still detected.
    for (const subject of ambiguous) planned.delete(subject);
    this.#expected.set(namespace, planned);
    return planned;
  }

  /** Objects that were removed just before they left the plan, or together with their task, are not drift. */
  #isDrift(namespace: string, subjects: ReadonlySet<string>): boolean {
    const { isMissingTask } = this.#options;
    if (subjects.size === 0 || isMissingTask(namespace)) return false;
    const remaining = withoutLinks(
      this.#plan.get(namespace) ?? [],
      (link) => !linkedNamespaces(link).some(isMissingTask),
    );
    return remaining.some((item) => expectedChanges(item).some(({ subject }) => subjects.has(subject)));
  }

  #scheduleReport(): void {
    this.#cancelReport ??= this.#options.clock.after(SETTLE_MS, () => this.#report());
  }

  #report(): void {
    const { clock, onDrift } = this.#options;
    this.#cancelReport = undefined;
    if (this.#isChanging) return;
    const namespaces = [...this.#drifted].flatMap(([namespace, subjects]) =>
      this.#isDrift(namespace, subjects) ? namespace : [],
    );
    this.#drifted.clear();
    const lost = this.#lostRules;
    if (namespaces.length === 0 && lost === undefined) return;
    this.#mayHaveStaleIds = true;
    const shared = lost === 'shared' ? this.#sharedNamespaces() : [];
    onDrift(lost === 'everywhere' ? undefined : [...new Set([...namespaces, ...shared])]);
    this.#lostRules = lost === 'shared' ? 'everywhere' : undefined;
    this.#cancelReport = clock.after(MIN_REPORT_INTERVAL_MS, () => this.#report());
  }
}

function byLine(onLine: (line: string) => void): (chunk: Buffer) => void {
  const buffer = new LineBuffer();
  return (chunk) => {
    for (const line of buffer.push(chunk.toString())) onLine(line);
  };
}
