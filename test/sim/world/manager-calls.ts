import type { Random } from '../../../src/base/index.ts';
import type { AskManager, Manager } from '../../../src/manager/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import { networksKnown, rpcError } from '../../../src/rpc/index.ts';
import type { Timeline } from '../virtual/index.ts';
import { Channel, type Item } from './channel.ts';
import type { Endpoint } from './network.ts';

interface Called extends Endpoint {
  readonly manager: () => Manager | undefined;
}

export interface ManagerCallsOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly count: (what: string) => void;
}

/** What managers ask each other: a question and its answer pass the real codecs, each late, doubled or lost for good as the links are. */
export class ManagerCalls {
  readonly #options: ManagerCallsOptions;
  readonly #managers = new Map<NodeId, Called>();

  constructor(options: ManagerCallsOptions) {
    this.#options = options;
  }

  /** How the manager of a process that starts asks others, and is asked by them. */
  join(nodeId: NodeId, own: Called): AskManager {
    this.#managers.set(nodeId, own);
    return (other, change) =>
      new Promise((resolve, reject) => {
        const to = this.#managers.get(other);
        if (to?.process.isAlive !== true) {
          own.process.turn().then(() => reject(rpcError('peer-unreachable', { reason: 'nobody listens there' })));
          return;
        }
        const { request, answer } = networksKnown;
        const back = this.#channel(to, own, (bytes) => resolve(answer.decode(bytes).index));
        const there = this.#channel(own, to, (bytes) => {
          const asked = to.manager()?.dispatcher.withdrawals.known(request.decode(bytes));
          // Who is refused hears nothing here, which takes longer than the refusal.
          asked?.then(
            (index) => back.send({ kind: 'message', bytes: answer.encode({ index }) }),
            () => undefined,
          );
        });
        there.send({ kind: 'message', bytes: request.encode(change) });
      });
  }

  #channel(from: Endpoint, to: Endpoint, deliver: (bytes: Uint8Array) => void): Channel {
    const { timeline, random, count } = this.#options;
    const onFault = (what: string) => count(`call of a manager ${what}`);
    return new Channel(
      { timeline, random, from: from.link, to: to.link, receiver: to.process, onFault },
      (item: Item) => {
        if (item.kind === 'message') deliver(item.bytes);
      },
    );
  }
}
