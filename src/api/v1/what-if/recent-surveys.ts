/** Lets the open dashboards share the result of trying each node, which is their most expensive request. */
import { hash } from 'node:crypto';
import type { Clock } from '../../../base/index.ts';
import type { Resilience } from '../../../contract/index.ts';
import type { Permissions } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** The ages of the standbys are not a part of the key, so a result expires. */
const MAX_AGE_MS = 5 * 60_000;
const MAX_RESULTS = 16;

export class RecentSurveys {
  readonly #clock: Clock;
  readonly #results = new Map<string, { readonly at: number; readonly result: Resilience }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `survey` unless the same user has a recent result for the same nodes, services and numbers of tasks. */
  async get(view: View, permissions: Permissions | undefined, survey: () => Promise<Resilience>): Promise<Resilience> {
    const key = keyOf(view, permissions);
    const known = this.#results.get(key);
    if (known !== undefined && this.#clock.now() - known.at < MAX_AGE_MS) return known.result;
    const result = await survey();
    if (this.#results.size >= MAX_RESULTS) this.#results.clear();
    this.#results.set(key, { at: this.#clock.now(), result });
    return result;
  }
}

function keyOf(view: View, permissions: Permissions | undefined): string {
  const nodes = Array.from(view.list('node'), ({ ID, Internal }) => [ID, Internal.Revision]);
  const services = Array.from(view.list('service'), ({ ID, Version }) => [ID, Version.Index, view.taskTotals(ID)]);
  const volumes = Array.from(view.list('volumeRecord'), (record) => [record.NodeID, record.Generation, record.Copies]);
  return hash('sha256', JSON.stringify([permissions?.grants, view.cluster()?.Version, nodes, services, volumes]));
}
