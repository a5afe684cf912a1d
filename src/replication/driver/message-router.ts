import { messageOf } from '../../base/index.ts';
import type { MemberId, Message } from '../../raft/index.ts';
import type { ManagerLog } from '../runtime.ts';
import { decodeMessage, encodeMessage, type MemberMessage, type ReceivedMessage } from './message-codec.ts';
import type { MemberTransport } from './transport.ts';

/**
 * Separates a cluster created by force-new-cluster from its former managers. Their logs share a prefix but have
 * committed different entries since, so terms and indexes are not comparable between them.
 */
export interface EpochFence {
  /** The epoch of this log. A log created by an earlier version has none, and exchanges messages with every epoch. */
  readonly epoch?: number | undefined;
  /** Called for each message from a later epoch, which means that this log is obsolete. */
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
    let message: ReceivedMessage;
    try {
      message = decodeMessage(bytes, from, id);
    } catch (error) {
      log.warn({ from, error: messageOf(error) }, 'failed to decode Raft message');
      return;
    }
    if (epoch === undefined || message.epoch === undefined || message.epoch === epoch) this.#route(from, message);
    else if (message.epoch > epoch) onLaterEpoch?.(from);
  }

  #route(from: MemberId, message: MemberMessage): void {
    if (message.kind === 'propose' || message.kind === 'proposed' || message.kind === 'rejected')
      this.#options.onProposalMessage(from, message);
    else this.#options.onRaftMessage(message);
  }
}
