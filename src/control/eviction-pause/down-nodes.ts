import type { Instant } from '../../base/index.ts';
import { type Node, type NodeId, type Service, type Task, unreachableTimeoutMs } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** The nodes that are down. Those that have been so for long stand apart: what vanished together is found without a look at them. */
export class DownNodes {
  readonly #lately = new Set<NodeId>();
  readonly #forLong = new Set<NodeId>();

  clear(): void {
    this.#lately.clear();
    this.#forLong.clear();
  }

  /** Whether it went down just now. */
  note({ before, after }: { readonly before?: Node | undefined; readonly after?: Node | undefined }): boolean {
    const id = (after ?? before)?.ID;
    const isDown = after?.Status.State === 'down';
    if (id === undefined || isDown === (before?.Status.State === 'down')) return false;
    if (isDown) this.#lately.add(id);
    else if (!this.#lately.delete(id)) this.#forLong.delete(id);
    return isDown;
  }

  /** Those that went down since then, and how many were there. To be asked for later and later times: it forgets who went down before. */
  lostSince(view: View, since: Instant): { readonly lost: readonly Node[]; readonly all: number } {
    const lost: Node[] = [];
    for (const id of this.#lately) {
      const node = view.get('node', id);
      if (node === undefined || node.Status.State !== 'down') continue;
      if (downSince(node) >= since) lost.push(node);
      else {
        this.#lately.delete(id);
        this.#forLong.add(id);
      }
    }
    return { lost, all: view.count('node') - this.#forLong.size };
  }
}

/** Store time. */
export function downSince({ Internal }: Node): Instant {
  return Internal.DownSince ?? 0;
}

/**
 * Store time until which a task is left on its node, which is down: back by then, the node still runs it. 0 where nobody waits for that, as for
 * one that did not run yet.
 */
export function staysUntil(view: View, service: Service, node: Node, task: Task): Instant {
  const { DownSince: since } = node.Internal;
  if (node.Status.State !== 'down' || since === undefined || node.Spec.Availability === 'drain') return 0;
  if (task.Status.State !== 'running') return 0;
  const brake = view.cluster()?.Internal.Brake;
  const isHeld = brake !== undefined && brake.Since <= since && since < brake.Until;
  return Math.max(isHeld ? brake.Until : 0, since + unreachableTimeoutMs(service.Spec));
}
