import { messageOf } from '../../base/index.ts';
import type { MemberId, Message } from '../../raft/index.ts';
import type { ManagerLog } from '../runtime.ts';
import { decodeMessage, encodeMessage, type HeardMessage, type MemberMessage } from './message-codec.ts';
import type { MemberTransport } from './transport.ts';

/**
 * Keeps apart the logs of a survivor and of the managers that it went on without. They share their beginning and differ in what is committed
 * since: terms and indexes say nothing between the two.
 */
export interface EpochFence {
  /** The epoch that this log is of. One that an earlier version began has none: it hears all, and all hear it. */
  readonly epoch?: number | undefined;
  /** For each message of a member of a later epoch: this log's time is over. */
  readonly onLaterEpoch?: (from: MemberId) => void;
}

/** The messages with which a follower forwards a proposal and the leader responds. */
export type ProposalMessage = Exclude<MemberMessage, Message>;

export interface MessageRouterOptions extends EpochFence {
  readonly id: MemberId;
  readonly transport: MemberTransport;
  readonly log: ManagerLog;
  readonly onRaftMessage: (message: Message) => void;
  readonly onProposalMessage: (from: MemberId, message: ProposalMessage) => void;
}

/** Encodes outgoing messages. Decodes incoming messages, drops those of other epochs, and routes the rest by kind. */
export class MessageRouter {
  readonly #options: MessageRouterOptions;

  constructor(options: MessageRouterOptions) {
    this.#options = options;
  }

  send(to: MemberId, message: MemberMessage): void {
    const { transport, epoch } = this.#options;
    transport.send(to, message.kind === 'chunk' ? 'bulk' : 'control', encodeMessage(message, epoch));
  }

  receive(from: MemberId, bytes: Uint8Array): void {
    const { id, log, epoch, onLaterEpoch } = this.#options;
    let message: HeardMessage;
    try {
      message = decodeMessage(bytes, from, id);
    } catch (error) {
      log.warn({ from, error: messageOf(error) }, 'message of a manager not understood');
      return;
    }
    if (epoch === undefined || message.epoch === undefined || message.epoch === epoch) this.#route(from, message);
    else if (message.epoch > epoch) onLaterEpoch?.(from);
  }

  #route(from: MemberId, message: MemberMessage): void {
    if (message.kind === 'propose' || message.kind === 'proposed' || message.kind === 'refused')
      this.#options.onProposalMessage(from, message);
    else this.#options.onRaftMessage(message);
  }
}
