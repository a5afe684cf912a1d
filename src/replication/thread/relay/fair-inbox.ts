/**
 * What a thread takes of another one's messages in one turn of the event loop: 64 words of agents take 5 ms, with all that follows from them.
 * Then timers, files and all others have their turn.
 */
export const MOST_PER_TURN = 64;

/**
 * Gives messages on in their order: the first at once, the rest in the next turns. A port gives all that it has in one, and a word of each of
 * thousands of agents may be there together.
 */
export class FairInbox<Message> {
  readonly #take: (message: Message) => void;
  readonly #waiting: Message[] = [];
  #taken = 0;

  constructor(take: (message: Message) => void) {
    this.#take = take;
  }

  put(message: Message): void {
    if (this.#taken < MOST_PER_TURN && this.#waiting.length === 0) this.#give(message);
    else this.#waiting.push(message);
  }

  #give(message: Message): void {
    if (this.#taken++ === 0) setImmediate(() => this.#turn());
    this.#take(message);
  }

  #turn(): void {
    this.#taken = 0;
    for (const message of this.#waiting.splice(0, MOST_PER_TURN)) this.#give(message);
  }
}
