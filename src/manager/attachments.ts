import type { Clock, Instant, Random } from '../base/index.ts';
import { type AttachmentRequest, attach, describeAttachment, detach, requireAttachable } from '../control/index.ts';
import type { Network, NodeId, Task, TaskId } from '../model/index.ts';
import type { AttachableNetwork, AttachedContainer } from '../rpc/index.ts';
import { storeError, type Transaction, type View } from '../store/index.ts';
import { managerError } from './errors.ts';
import type { Manager } from './manager.ts';

/** The maximum wait for a container's addresses to be allocated. It is slightly shorter than the caller's timeout. */
const ATTACH_TIMEOUT_MS = 18_000;

/** The maximum number of attempts for a write that conflicts with concurrent changes. */
const MAX_ATTEMPTS = 10;

const EMPTY_TRANSACTION: Transaction = { preconditions: [], changes: [] };

export interface AttachmentsOptions {
  readonly manager: Pick<Manager, 'view' | 'update' | 'watch' | 'readBarrier'>;
  readonly clock: Clock;
  readonly random: Random;
}

/** Manages the attachments of standalone containers to the cluster's networks. */
export class Attachments {
  readonly #options: AttachmentsOptions;

  constructor(options: AttachmentsOptions) {
    this.#options = options;
  }

  /** Looks up a network by ID, name or unique ID prefix. Returns zero or one results. Throws if it is not attachable. */
  async find(name: string, buildOf?: string): Promise<readonly AttachableNetwork[]> {
    const { manager } = this.#options;
    await manager.readBarrier();
    const view = manager.view();
    const exact = view.get('network', name) ?? view.byName('network', name).find(({ Spec }) => Spec.Name === name);
    const [network, ...others] = exact === undefined ? view.byIdPrefix('network', name) : [exact];
    if (network === undefined || others.length > 0) return [];
    requireAttachable(view, network, undefined, buildOf);
    return [toAttachableNetwork(network)];
  }

  /** Creates an attachment and resolves with its addresses. If allocation fails, the attachment is removed. */
  async attach(
    request: AttachmentRequest,
  ): Promise<{ readonly taskId: TaskId; readonly addresses: readonly string[] }> {
    const { clock, manager, random } = this.#options;
    const deadline = clock.now() + ATTACH_TIMEOUT_MS;
    await manager.readBarrier();
    let id = '' as TaskId;
    await this.#write((view, now) => {
      const { taskId, transaction } = attach(view, request, { now, random });
      id = taskId;
      return transaction;
    });
    const task = await this.#waitForAllocation(id, deadline);
    const addresses = task?.NetworksAttachments?.[0]?.Addresses;
    if (addresses !== undefined) return { taskId: id, addresses };
    await this.detach(request.nodeId, id);
    throw managerError('network-attach-failed', { reason: task?.Status.Err ?? 'context deadline exceeded' });
  }

  /** Records the container's details on its attachment. Does nothing if the attachment no longer exists. */
  async describe(nodeId: NodeId, container: AttachedContainer): Promise<void> {
    await this.#options.manager.readBarrier();
    await this.#write((view) => describeAttachment(view, container, nodeId) ?? EMPTY_TRANSACTION);
  }

  /** Removes an attachment. Succeeds if it no longer exists. */
  async detach(nodeId: NodeId, taskId: TaskId): Promise<void> {
    await this.#options.manager.readBarrier();
    await this.#write((view, now) => detach(view, taskId, nodeId, now) ?? EMPTY_TRANSACTION);
  }

  async #write(build: (view: View, now: Instant) => Transaction): Promise<void> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++)
      if ((await this.#options.manager.update(build)).applied) return;
    throw storeError('concurrent-update', { object: 'the network' });
  }

  /** Resolves with the task once it leaves the `new` state, or in its current state at the deadline. */
  #waitForAllocation(id: TaskId, deadline: Instant): Promise<Task | undefined> {
    const { clock, manager } = this.#options;
    const currentTask = () => manager.view().get('task', id);
    return new Promise((resolve) => {
      const finish = () => {
        stopWatching();
        cancelTimer();
        resolve(currentTask());
      };
      const cancelTimer = clock.after(Math.max(0, deadline - clock.now()), finish);
      const stopWatching = manager.watch(({ changes }) => {
        if (changes.some((changed) => changed.id === id) && currentTask()?.Status.State !== 'new') finish();
      });
      if (currentTask()?.Status.State !== 'new') finish();
    });
  }
}

function toAttachableNetwork({ ID: id, Spec, Allocated }: Network): AttachableNetwork {
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => (Subnet === '' ? [] : [Subnet]));
  return { id, name: Spec.Name ?? '', subnets };
}
