import type { Network, Node } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { History, type Write } from '../history/history.ts';
import { DISK_LABEL } from './placement.ts';
import { REQUEST_LABEL, requestLabel } from './service-spec.ts';

/** The ledger value of an object that does not exist. */
export const ABSENT = 'absent';

/** Returns the ledger value of a network, which is the number of the request that created it. */
export function networkValue(network: Network | undefined): string {
  return network?.Spec.Labels?.[REQUEST_LABEL] ?? ABSENT;
}

/** Returns the ledger value of a node, which consists of the fields that requests can change. */
export function nodeValue(node: Node | undefined): string {
  return `${node?.Spec.Availability ?? 'active'} ${node?.Spec.Labels?.[DISK_LABEL] ?? 'no disk'}`;
}

/** Returns the current value of the service or network with this ledger key. */
function currentValue(view: View, key: string): string {
  const [kind, name = ''] = key.split(' ');
  if (kind === 'network') return networkValue(view.byName('network', name)[0]);
  const [service] = view.byName('service', name);
  return service === undefined ? ABSENT : requestLabel(service.Spec);
}

/**
 * Tracks the values that each object may have, based on the responses that clients received. An object has one possible
 * value after a definite response, and several while a request is in flight or after a request with an unknown outcome.
 */
export class Ledger {
  /** For each object, maps every possible value to the number of requests that may have written it. */
  readonly #possible = new Map<string, Map<string, number>>();
  /** For each object, the values that automatic rollbacks have restored since its last request was sent. */
  readonly #rolledBackValues = new Map<string, Set<string>>();
  #history = new History(ABSENT);
  /** The in-flight write of each object. */
  readonly #inFlight = new Map<string, Write>();
  /** The writes that automatic rollbacks would make. The ledger learns whether each one happened, but not when. */
  readonly #rollbacks: { readonly key: string; readonly to: string; readonly write: Write; happened: boolean }[] = [];
  /** Linearizability violations from earlier epochs. */
  #earlierViolations: readonly string[] = [];
  /** Incremented on every recorded request, response and rollback. */
  version = 0;
  /** Highest Raft index acknowledged to a client. A manager with a busy store may not have applied it yet. */
  lastAcknowledgedIndex = 0;

  /** Resets the ledger to the given state after a recovery, when clients know that later writes may be lost. */
  resetTo(view: View): void {
    this.#earlierViolations = this.violations();
    const keys = [...this.#possible.keys()].filter((key) => !key.startsWith('node '));
    for (const map of [this.#possible, this.#rolledBackValues, this.#inFlight]) map.clear();
    this.#rollbacks.length = 0;
    this.#history = new History(ABSENT);
    this.lastAcknowledgedIndex = 0;
    for (const key of keys) {
      // An update that is in progress in the restored state may still roll back.
      const previous = key.startsWith('service ')
        ? view.byName('service', key.split(' ')[1] ?? '')[0]?.PreviousSpec
        : undefined;
      const before = previous === undefined ? ABSENT : requestLabel(previous);
      for (const [from, to] of [
        [ABSENT, before],
        [before, currentValue(view, key)],
      ] as const) {
        this.recordRequest(key, to, from);
        this.acknowledge(key, to, view.index);
      }
    }
  }

  /**
   * Records that a request was sent to change the object from `before` to `after`.
   *
   * @param rollbackTarget The value that an automatic rollback of this request would restore.
   */
  recordRequest(key: string, after: string, before = ABSENT, rollbackTarget = before): void {
    this.version++;
    // Nodes are excluded from the history because they also change without client requests.
    if (!key.startsWith('node '))
      this.#inFlight.set(key, this.#history.write(key, 'a request', { from: before, to: after }));
    if (key.startsWith('service ') && rollbackTarget !== ABSENT && after !== ABSENT) {
      const write = this.#history.write(key, 'an automatic rollback', { from: after, to: rollbackTarget });
      this.#rollbacks.push({ key, to: rollbackTarget, write, happened: false });
    }
    this.#rolledBackValues.delete(key);
    const possible = this.#possible.get(key) ?? new Map([[ABSENT, 1]]);
    this.#possible.set(key, possible.set(after, (possible.get(after) ?? 0) + 1));
  }

  /**
   * Records an acknowledgment. The object now has exactly this value, unless the update was rolled back before the
   * response arrived.
   */
  acknowledge(key: string, after: string, index: number): void {
    this.version++;
    this.#takeInFlight(key)?.done();
    this.lastAcknowledgedIndex = Math.max(this.lastAcknowledgedIndex, index);
    this.#possible.set(key, new Map([after, ...(this.#rolledBackValues.get(key) ?? [])].map((value) => [value, 1])));
  }

  /** Records a rejection. The object is unchanged, unless another request with an unknown outcome changed it. */
  reject(key: string, after: string, before: string): void {
    this.version++;
    this.#takeInFlight(key)?.rejected();
    const possible = this.#possible.get(key);
    const requests = possible?.get(after) ?? 0;
    if (requests > 1) possible?.set(after, requests - 1);
    else if (after !== before && possible !== undefined && possible.size > 1) possible.delete(after);
  }

  /**
   * Records that a failed update restored the previous spec. No client is notified, and this does not count as a lost
   * write.
   */
  recordRollback(key: string, to: string): void {
    this.version++;
    const possible = this.#possible.get(key);
    possible?.set(to, (possible.get(to) ?? 0) + 1);
    this.#rolledBackValues.set(key, (this.#rolledBackValues.get(key) ?? new Set()).add(to));
    for (const rollback of this.#rollbacks) if (rollback.key === key && rollback.to === to) rollback.happened = true;
  }

  #takeInFlight(key: string): Write | undefined {
    const write = this.#inFlight.get(key);
    this.#inFlight.delete(key);
    return write;
  }

  /** Starts a read of all objects. Call the returned function with the view that the read observed. */
  read(managerName: string): (view: View) => void {
    const reads = [...this.#possible.keys()]
      .filter((key) => !key.startsWith('node '))
      .map((key) => ({ key, read: this.#history.read(key, `a read on ${managerName}`) }));
    return (view) => {
      for (const { key, read } of reads) read.returned(currentValue(view, key));
    };
  }

  /** Returns a description of each linearizability violation. Call this once, at the end of the run. */
  violations(): readonly string[] {
    for (const { write, happened } of this.#rollbacks) if (!happened) write.rejected();
    return [...this.#earlierViolations, ...this.#history.violations()];
  }

  /** Returns a description of each object whose state contradicts the responses that clients received. */
  differences(view: View): readonly string[] {
    const found: string[] = [];
    for (const [key, possible] of this.#possible) {
      const [kind, name = ''] = key.split(' ');
      if (kind !== 'node') {
        const value = currentValue(view, key);
        if (!possible.has(value))
          found.push(
            `${key} has the value of request ${value}, but clients expect ${[...possible.keys()].join(' or ')}`,
          );
      } else {
        const [node] = view.byName('node', name);
        const value = nodeValue(node);
        if (node !== undefined && !possible.has(value) && !possible.has(ABSENT))
          found.push(`node ${name} is ${value}, but clients expect ${[...possible.keys()].join(' or ')}`);
      }
    }
    return found;
  }
}
