import { type Cancel, messageOf, withTimeout } from '../../base/index.ts';
import { NODE_ID_LABEL, type NodeId } from '../../model/index.ts';
import { PROBE_PORT, respondToTaskProbes, type TaskProbeResponder } from '../../rpc/index.ts';
import type { MemberContext } from '../member-context.ts';
import type { MemberFile } from './member-file.ts';

const LIST_TIMEOUT_MS = 1_500;

/**
 * Tells the leader that this host runs none of its node's tasks, while the daemon cannot take part in the cluster: it
 * is locked, has failed to start, or has left. The leader refuses a failover from a host that responds without saying
 * so. See docs/design/standby.md.
 *
 * It uses the port of the managers, so it must be stopped before a member starts. That also ends its promise before an
 * agent can start a task.
 */
export class IdleResponder {
  readonly #context: MemberContext;
  #responder: Promise<TaskProbeResponder | undefined> = Promise.resolve(undefined);
  #cancelExpiry: Cancel | undefined;
  #isClosed = false;

  constructor(context: MemberContext) {
    this.#context = context;
  }

  /**
   * Starts to respond for a node, unless that has no part in a standby. Never rejects.
   *
   * @param durationMs Without it, it responds until `stop` is called.
   */
  async start({ nodeId, listenHost: host }: MemberFile, durationMs?: number): Promise<void> {
    const { clock, log, takesPartInStandby } = this.#context;
    await this.stop();
    if (this.#isClosed || takesPartInStandby?.() !== true) return;
    const isIdle = () => this.#isIdle(nodeId);
    this.#responder = respondToTaskProbes({ host, port: PROBE_PORT, nodeId, isIdle }).catch((error: unknown) => {
      log.warn({ reason: messageOf(error) }, 'failed to listen for probes; no standby takes over from this node');
      return undefined;
    });
    if (durationMs !== undefined) this.#cancelExpiry = clock.after(durationMs, () => void this.stop());
    await this.#responder;
  }

  /** Resolves when the port is free. */
  async stop(): Promise<void> {
    this.#cancelExpiry?.();
    this.#responder = this.#responder.then(async (responder) => void (await responder?.close()));
    await this.#responder;
  }

  /** Stops, and ignores all later calls to `start`. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.stop();
  }

  async #isIdle(nodeId: NodeId): Promise<boolean> {
    const { clock, log, node } = this.#context;
    try {
      const containers = await withTimeout(clock, { timeoutMs: LIST_TIMEOUT_MS, what: 'listing the tasks' }, (signal) =>
        node.engine.listContainers(`${NODE_ID_LABEL}=${nodeId}`, signal),
      );
      return !containers.some(({ State }) => State.Running);
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'failed to check whether tasks still run');
      return false;
    }
  }
}
