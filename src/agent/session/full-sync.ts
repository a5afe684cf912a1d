import type { Cancel, Clock } from '../../base/index.ts';
import type { Assignments } from '../../rpc/index.ts';

/** What was asked for, or has begun and does not go on, is asked for again after so long, ms. */
const PATIENCE_MS = 10_000;

/**
 * The complete sets of one session: which messages of theirs are new, and when the manager is to be asked for another set. What comes
 * twice is passed over, and no set leads to more than one question, so that messages that are doubled cost nothing but their way.
 */
export class CompleteSets {
  readonly #clock: Clock;
  readonly #send: (request: number) => void;
  /** The newest set of which something came, the part of it that comes next, and whether nothing more of it is wanted. */
  #set = 0;
  #nextPart = 1;
  #isOver = true;
  #requests = 0;
  /** The newest set when the last question was asked that waits for its answer. */
  #askedAt: number | undefined;
  #alarm: Cancel | undefined;

  /** `send` asks the manager for a complete set; `request` counts the questions of the session, from 1. */
  constructor(clock: Clock, send: (request: number) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /**
   * Whether the message of a complete set is to be obeyed. Not when it came before, or is of an older set; nor when one before it is
   * missing, for which the manager is asked.
   */
  isNext({ set, part }: Assignments): boolean {
    if (set === undefined) return true;
    const number = part?.number ?? 1;
    if (set < this.#set) return false;
    if (set > this.#set) {
      this.#set = set;
      this.#nextPart = 1;
      this.#isOver = false;
    }
    if (this.#isOver || number < this.#nextPart) return false;
    if (number > this.#nextPart) {
      this.#isOver = true;
      this.need();
      return false;
    }
    this.#nextPart += 1;
    return true;
  }

  /** The message was obeyed, and more belongs to its set. */
  noteMore(): void {
    this.#wait();
  }

  /** The last message of a set was obeyed: nothing is asked for any more. */
  noteWhole(): void {
    this.#isOver = true;
    this.#askedAt = undefined;
    this.end();
  }

  /** Assignments do not fit what is held. Asks, unless an answer is awaited of which nothing has come. */
  need(): void {
    if (this.#askedAt === undefined || this.#askedAt < this.#set) this.#ask();
  }

  /** The session is over. */
  end(): void {
    this.#alarm?.();
    this.#alarm = undefined;
  }

  #ask(): void {
    this.#askedAt = this.#set;
    this.#requests += 1;
    this.#wait();
    this.#send(this.#requests);
  }

  #wait(): void {
    this.end();
    this.#alarm = this.#clock.after(PATIENCE_MS, () => this.#ask());
  }
}
