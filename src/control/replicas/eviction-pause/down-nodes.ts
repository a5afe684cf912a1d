import type { Instant } from '../../../base/index.ts';
import {
  labelValue,
  type Node,
  type NodeId,
  ORPHAN_TIMEOUT_MS,
  type Service,
  type Task,
  unreachableTimeoutMs,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { hasLease, isSoleWriter, isTiedToData } from '../tasks/index.ts';

/** Tracks the nodes that are down. Long-down nodes are kept apart, so that detecting a mass failure skips them. */
export class DownNodes {
  readonly #recent = new Set<NodeId>();
  readonly #longDown = new Set<NodeId>();

  clear(): void {
    this.#recent.clear();
    this.#longDown.clear();
  }

  /** Records a node change and returns whether the node just went down. */
  update({ before, after }: { readonly before?: Node | undefined; readonly after?: Node | undefined }): boolean {
    const id = (after ?? before)?.ID;
    const isDown = after?.Status.State === 'down';
    if (id === undefined || isDown === (before?.Status.State === 'down')) return false;
    if (isDown) this.#recent.add(id);
    else if (!this.#recent.delete(id)) this.#longDown.delete(id);
    return isDown;
  }

  /**
   * Returns the nodes that went down at or after `since`, and the node count excluding earlier failures. `since` must
   * not decrease between calls, because earlier failures are moved out of the recent set.
   */
  lostSince(view: View, since: Instant): { readonly lost: readonly Node[]; readonly total: number } {
    const lost: Node[] = [];
    for (const id of this.#recent) {
      const node = view.get('node', id);
      if (node === undefined || node.Status.State !== 'down') continue;
      if (downSince(node) >= since) lost.push(node);
      else {
        this.#recent.delete(id);
        this.#longDown.add(id);
      }
    }
    return { lost, total: view.count('node') - this.#longDown.size };
  }
}

/** Returns the store time at which a node went down. */
export function downSince({ Internal }: Node): Instant {
  return Internal.DownSince ?? 0;
}

/**
 * Returns the store time until which a task stays on its down node. If the node returns by then, it keeps the task.
 * Returns 0 if there is no grace period, as for a task that is not running yet.
 */
export function evictionTime(view: View, service: Service, node: Node, task: Task): Instant {
  const { DownSince: since } = node.Internal;
  if (node.Status.State !== 'down' || since === undefined || node.Spec.Availability === 'drain') return 0;
  if (task.Status.State !== 'running') return 0;
  return Math.max(evictionPauseEnd(view, since), since + toleratedAbsenceMs(view, service, task));
}

function toleratedAbsenceMs(view: View, service: Service, task: Task): number {
  // Without a lease, the replacement could not start before the node is back, so the task may as well stay.
  if (isSoleWriter(view, service)) return hasLease(view, task) ? 0 : ORPHAN_TIMEOUT_MS;
  if (isTiedToData(view, service)) return unreachableTimeoutMs(service.Spec);
  return labelValue(service.Spec, 'ruche.unreachable.timeout');
}

/** Returns the end of the eviction pause that covers a node that went down at `since`, or 0 if none does. */
export function evictionPauseEnd(view: View, since: Instant): Instant {
  const pause = view.cluster()?.Internal.EvictionPause;
  return pause !== undefined && pause.Since <= since && since < pause.Until ? pause.Until : 0;
}
