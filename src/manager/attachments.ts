import type { Clock, Instant, Random } from '../base/index.ts';
import { type AttachmentRequest, attach, describe, detach, refuseUnattachable } from '../control/index.ts';
import type { Network, NodeId, Task, TaskId } from '../model/index.ts';
import type { AttachableNetwork, ContainerOfAttachment } from '../rpc/index.ts';
import { storeError, type Transaction, type View } from '../store/index.ts';
import { managerError } from './errors.ts';
import type { Manager } from './manager.ts';

/** How long it takes at most to say whether a container has an address, ms; a little less than whoever asks waits. */
const ATTACH_TIMEOUT_MS = 18_000;

/** Of one change that others get in the way of. */
const MAX_ATTEMPTS = 10;

const nothing: Transaction = { preconditions: [], changes: [] };

export interface AttachmentsOptions {
  readonly manager: Pick<Manager, 'view' | 'update' | 'watch' | 'readBarrier'>;
  readonly clock: Clock;
  readonly random: Random;
}

/** What a manager does for containers that people start by hand on the cluster's networks. */
export class Attachments {
  readonly #options: AttachmentsOptions;

  constructor(options: AttachmentsOptions) {
    this.#options = options;
  }

  /** The network of this name or id, if there is one; refuses one that is not attachable. */
  async find(name: string): Promise<readonly AttachableNetwork[]> {
    const { manager } = this.#options;
    await manager.readBarrier();
    const view = manager.view();
    const network = view.get('network', name) ?? view.byName('network', name).find(({ Spec }) => Spec.Name === name);
    if (network === undefined) return [];
    refuseUnattachable(network);
    return [shown(network)];
  }

  /** Resolves with the container's addresses once it has them. Leaves nothing behind when it rejects. */
  async attach(
    request: AttachmentRequest,
  ): Promise<{ readonly taskId: TaskId; readonly addresses: readonly string[] }> {
    const { clock, manager, random } = this.#options;
    const until = clock.now() + ATTACH_TIMEOUT_MS;
    await manager.readBarrier();
    let id = '' as TaskId;
    await this.#write((view, now) => {
      const { taskId, transaction } = attach(view, request, { now, random });
      id = taskId;
      return transaction;
    });
    const task = await this.#decided(id, until);
    const addresses = task?.NetworksAttachments?.[0]?.Addresses;
    if (addresses !== undefined) return { taskId: id, addresses };
    await this.detach(request.nodeId, id);
    throw managerError('network-attach-failed', { why: task?.Status.Err ?? 'context deadline exceeded' });
  }

  /** Nothing happens to one that is gone. */
  async describe(nodeId: NodeId, container: ContainerOfAttachment): Promise<void> {
    await this.#options.manager.readBarrier();
    await this.#write((view) => describe(view, container, nodeId) ?? nothing);
  }

  /** Also of one that is gone. */
  async detach(nodeId: NodeId, taskId: TaskId): Promise<void> {
    await this.#options.manager.readBarrier();
    await this.#write((view, now) => detach(view, taskId, nodeId, now) ?? nothing);
  }

  async #write(build: (view: View, now: Instant) => Transaction): Promise<void> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++)
      if ((await this.#options.manager.update(build)).applied) return;
    throw storeError('changed-meanwhile', { object: 'the network' });
  }

  /** The task once it has addresses, or as it is after a while. */
  #decided(id: TaskId, until: Instant): Promise<Task | undefined> {
    const { clock, manager } = this.#options;
    const now = () => manager.view().get('task', id);
    return new Promise((resolve) => {
      const end = () => {
        stopWatching();
        stopWaiting();
        resolve(now());
      };
      const stopWaiting = clock.after(Math.max(0, until - clock.now()), end);
      const stopWatching = manager.watch(({ changes }) => {
        if (changes.some((changed) => changed.id === id) && now()?.Status.State !== 'new') end();
      });
      if (now()?.Status.State !== 'new') end();
    });
  }
}

function shown({ ID: id, Spec, Allocated }: Network): AttachableNetwork {
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => (Subnet === '' ? [] : [Subnet]));
  return { id, name: Spec.Name ?? '', subnets };
}
