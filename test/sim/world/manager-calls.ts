import type { Random } from '../../../src/base/index.ts';
import type { Manager, QueryManager } from '../../../src/manager/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import { networksSync, rpcError } from '../../../src/rpc/index.ts';
import type { Timeline } from '../virtual/index.ts';
import { Channel, type Item } from './channel.ts';
import type { Endpoint } from './network.ts';

interface ManagerEndpoint extends Endpoint {
  readonly manager: () => Manager | undefined;
}

export interface ManagerCallsOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly count: (name: string) => void;
}

/**
 * Simulates RPCs between managers. Requests and responses use the real codecs and can be delayed, duplicated or lost by
 * link faults.
 */
export class ManagerCalls {
  readonly #options: ManagerCallsOptions;
  readonly #managers = new Map<NodeId, ManagerEndpoint>();

  constructor(options: ManagerCallsOptions) {
    this.#options = options;
  }

  /** Registers a starting manager to receive RPCs, and returns the function that it uses to call other managers. */
  join(nodeId: NodeId, local: ManagerEndpoint): QueryManager {
    this.#managers.set(nodeId, local);
    return (other, change) =>
      new Promise((resolve, reject) => {
        const to = this.#managers.get(other);
        if (to?.process.isAlive !== true) {
          local.process
            .nextTick()
            .then(() => reject(rpcError('peer-unreachable', { reason: 'no manager is listening' })));
          return;
        }
        const { request, response } = networksSync;
        const responseChannel = this.#channel(to, local, (bytes) => resolve(response.decode(bytes).index));
        const requestChannel = this.#channel(local, to, (bytes) => {
          const acknowledged = to.manager()?.dispatcher.drainer.waitForAcks(request.decode(bytes));
          // Errors are not sent back. The caller gets no response, which is slower than receiving the error.
          acknowledged?.then(
            (index) => responseChannel.send({ kind: 'message', bytes: response.encode({ index }) }),
            () => undefined,
          );
        });
        requestChannel.send({ kind: 'message', bytes: request.encode(change) });
      });
  }

  #channel(from: Endpoint, to: Endpoint, deliver: (bytes: Uint8Array) => void): Channel {
    const { timeline, random, count } = this.#options;
    const onFault = (name: string) => count(`manager RPC ${name}`);
    return new Channel(
      { timeline, random, from: from.link, to: to.link, receiver: to.process, onFault },
      (item: Item) => {
        if (item.kind === 'message') deliver(item.bytes);
      },
    );
  }
}
