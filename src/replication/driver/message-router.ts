import { messageOf, RucheError } from '../../base/index.ts';
import type { MemberId, Message, Position } from '../../raft/index.ts';
import type { ManagerLog } from '../runtime.ts';
import { decodeMessage, encodeMessage, type HeardMessage, type MemberMessage } from './message-codec.ts';
import type { Proposals } from './proposals.ts';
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

export interface MailOptions extends EpochFence {
  readonly id: MemberId;
  readonly transport: MemberTransport;
  readonly log: ManagerLog;
  /** Another number in each run of this process. */
  readonly life: number;
  readonly step: (message: Message) => void;
  /** Writes another member's command behind this leader's log; throws where this member does not lead, or the other one is none any more. */
  readonly propose: (command: Uint8Array, from: MemberId) => Position;
  readonly proposals: Proposals;
  /** Index up to which entries are applied here. */
  readonly applied: () => number;
}

type Forwarded = Extract<MemberMessage, { kind: 'propose' }>;

/** What this member says to the others, and what comes of what they say. */
export class Mail {
  readonly #options: MailOptions;
  /** The last proposal of each other member: one that comes twice is placed once. */
  readonly #last = new Map<MemberId, Pick<Forwarded, 'life' | 'ticket'>>();

  constructor(options: MailOptions) {
    this.#options = options;
  }

  send(message: Message): void {
    this.#post(message.to, message);
  }

  /** Hands a proposal to the leader, which answers with the ticket. */
  forward(leader: MemberId, ticket: number, command: Uint8Array): void {
    this.#post(leader, { kind: 'propose', life: this.#options.life, ticket, command });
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
    if (epoch === undefined || message.epoch === undefined || message.epoch === epoch) this.#take(from, message);
    else if (message.epoch > epoch) onLaterEpoch?.(from);
  }

  #take(from: MemberId, message: MemberMessage): void {
    const { life, proposals, applied, step } = this.#options;
    switch (message.kind) {
      case 'propose':
        this.#place(from, message);
        return;
      case 'proposed':
        if (message.life === life) proposals.taken(message.ticket, message, applied());
        return;
      case 'refused':
        if (message.life === life) proposals.refused(message.ticket, message.error);
        return;
      default:
        step(message);
    }
  }

  #place(from: MemberId, { life, ticket, command }: Forwarded): void {
    const last = this.#last.get(from);
    if (last?.life === life && ticket <= last.ticket) return;
    this.#last.set(from, { life, ticket });
    try {
      // Told before the entry itself is sent: whoever applies it knows that it is awaited.
      this.#post(from, { kind: 'proposed', life, ticket, ...this.#options.propose(command, from) });
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      this.#post(from, { kind: 'refused', life, ticket, error });
    }
  }

  #post(to: MemberId, message: MemberMessage): void {
    const lane = message.kind === 'chunk' ? 'bulk' : 'control';
    this.#options.transport.send(to, lane, encodeMessage(message, this.#options.epoch));
  }
}
