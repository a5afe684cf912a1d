import { type Clock, messageOf, type Random, withTimeout } from '../../../src/base/index.ts';
import type { Manager, QueryManager } from '../../../src/manager/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import { type CallMethod, networksSync, rpcError } from '../../../src/rpc/index.ts';
import type { Timeline } from '../virtual/index.ts';
import { Channel, type Item } from './channel.ts';
import type { Endpoint } from './network.ts';

export interface Caller extends Endpoint {
  readonly clock: Clock;
}

interface ManagerEndpoint extends Endpoint {
  readonly manager: () => Manager | undefined;
}

type Handler<Request, Response> = (manager: Manager, request: Request) => Promise<Response>;

export interface ManagerCallsOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly count: (name: string) => void;
}

/**
 * Simulates RPCs to managers. Requests and responses use the real codecs and can be delayed, duplicated or lost by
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
    return async (other, change) => {
      const { index } = await this.#send(local, other, networksSync, change, async (manager, request) => ({
        index: await manager.dispatcher.drainer.waitForAcks(request),
      }));
      return index;
    };
  }

  /** Calls a method on a manager, with the method's timeout. `handle` runs on that manager. */
  call<Request, Response>(
    from: Caller,
    target: NodeId,
    method: CallMethod<Request, Response>,
    request: Request,
    handle: Handler<Request, Response>,
  ): Promise<Response> {
    const limit = { timeoutMs: method.timeoutMs, what: method.name };
    return withTimeout(from.clock, limit, () => this.#send(from, target, method, request, handle));
  }

  #send<Request, Response>(
    from: Endpoint,
    target: NodeId,
    method: CallMethod<Request, Response>,
    request: Request,
    handle: Handler<Request, Response>,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const fail = (reason: string) => reject(rpcError('peer-unreachable', { reason }));
      const to = this.#managers.get(target);
      if (to?.process.isAlive !== true) {
        void from.process.nextTick().then(() => fail('no manager is listening'));
        return;
      }
      const responses = this.#channel(to, from, (item) =>
        item.kind === 'message' ? resolve(method.response.decode(item.bytes)) : fail(item.reason),
      );
      const requests = this.#channel(from, to, (item) => {
        const manager = to.manager();
        if (manager === undefined) responses.send({ kind: 'close', reason: 'the node is not a running manager' });
        else if (item.kind === 'message')
          handle(manager, method.request.decode(item.bytes)).then(
            (response) => responses.send({ kind: 'message', bytes: method.response.encode(response) }),
            (error: unknown) => responses.send({ kind: 'close', reason: messageOf(error) }),
          );
      });
      requests.send({ kind: 'message', bytes: method.request.encode(request) });
    });
  }

  #channel(from: Endpoint, to: Endpoint, deliver: (item: Item) => void): Channel {
    const { timeline, random, count } = this.#options;
    const onFault = (name: string) => count(`manager RPC ${name}`);
    return new Channel({ timeline, random, from: from.link, to: to.link, receiver: to.process, onFault }, deliver);
  }
}
