import { alone, deserializeError, type SerializedError, serializeError } from '../../base/index.ts';

/** Pieces of a snapshot that cross a line: as many as were asked for, so that none pile up. */
export type Piece =
  | { readonly kind: 'piece'; readonly stream: number; readonly bytes: Uint8Array }
  | { readonly kind: 'last-piece'; readonly stream: number; readonly error?: SerializedError };

export type PieceWish = { readonly kind: 'more' | 'enough'; readonly stream: number };

/** Asked for before the first is read. */
const AHEAD = 4;

interface Offer {
  readonly stream: number;
  readonly chunks: AsyncIterator<Uint8Array>;
  wanted: number;
  isReading: boolean;
}

/** Gives the pieces of one snapshot at a time; a newer one takes the place of what nobody read to its end. */
export class PieceSource {
  readonly #post: (piece: Piece) => void;
  #offer: Offer | undefined;

  constructor(post: (piece: Piece) => void) {
    this.#post = post;
  }

  offer(stream: number, chunks: AsyncIterable<Uint8Array>): void {
    this.#withdraw();
    this.#offer = { stream, chunks: chunks[Symbol.asyncIterator](), wanted: 0, isReading: false };
  }

  heard({ kind, stream }: PieceWish): void {
    const offer = this.#offer;
    if (offer?.stream !== stream) return;
    if (kind === 'enough') {
      this.#withdraw();
      return;
    }
    offer.wanted++;
    if (!offer.isReading) void this.#read(offer);
  }

  #withdraw(): void {
    const offer = this.#offer;
    this.#offer = undefined;
    // Nobody waits for it: what it is closed with has nobody to tell.
    offer?.chunks.return?.()?.catch(() => undefined);
  }

  async #read(offer: Offer): Promise<void> {
    const { stream, chunks } = offer;
    offer.isReading = true;
    try {
      while (offer.wanted > 0 && this.#offer === offer) {
        offer.wanted--;
        const { done = false, value } = await chunks.next();
        if (this.#offer !== offer) return;
        if (done) {
          this.#offer = undefined;
          this.#post({ kind: 'last-piece', stream });
        } else this.#post({ kind: 'piece', stream, bytes: alone(value) });
      }
    } catch (error) {
      if (this.#offer !== offer) return;
      this.#offer = undefined;
      this.#post({ kind: 'last-piece', stream, error: serializeError(error) });
    } finally {
      offer.isReading = false;
    }
  }
}

/** The pieces as they arrive, read once. */
export class PieceReader implements AsyncIterableIterator<Uint8Array> {
  readonly stream: number;
  readonly #post: (wish: PieceWish) => void;
  readonly #arrived: Piece[] = [];
  #wake: () => void = () => undefined;
  #hasAsked = false;
  #isOver = false;

  constructor(stream: number, post: (wish: PieceWish) => void) {
    this.stream = stream;
    this.#post = post;
  }

  heard(piece: Piece): void {
    if (piece.stream !== this.stream) return;
    this.#arrived.push(piece);
    this.#wake();
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (!this.#hasAsked) {
      this.#hasAsked = true;
      for (let asked = 0; asked < AHEAD; asked++) this.#ask('more');
    }
    while (!this.#isOver) {
      const piece = this.#arrived.shift();
      if (piece === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      if (piece.kind === 'piece') {
        this.#ask('more');
        return { done: false, value: piece.bytes };
      }
      this.#isOver = true;
      if (piece.error !== undefined) throw deserializeError(piece.error);
    }
    return { done: true, value: undefined };
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (!this.#isOver) this.#ask('enough');
    this.#isOver = true;
    this.#wake();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #ask(kind: PieceWish['kind']): void {
    this.#post({ kind, stream: this.stream });
  }
}
