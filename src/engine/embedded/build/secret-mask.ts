import { StringDecoder } from 'node:string_decoder';
import type { BuildSecrets } from './secrets.ts';

/** A shorter value would match ordinary output, which would also reveal it. */
const MIN_SECRET_CHARACTERS = 4;
const REPLACEMENT = '****';

/** Decodes one output stream of a step, and replaces the values of secrets. It cannot recognize a part or an encoding of a value. */
export class SecretMask {
  readonly #decoder = new StringDecoder();
  /** The longest value is first, because it may start with another. */
  readonly #values: readonly string[];
  /** The end of the output so far, if a secret starts with it. */
  #held = '';

  constructor(secrets: BuildSecrets) {
    // A shell drops the line break at the end of a file.
    this.#values = Array.from(secrets.values(), (value) => value.toString().trim())
      .filter((value) => value.length >= MIN_SECRET_CHARACTERS)
      .sort((a, b) => b.length - a.length);
  }

  /** Returns the text that can be shown now. */
  write(bytes: Uint8Array): string {
    return this.#replace(this.#held + this.#decoder.write(bytes), false);
  }

  /** Returns the rest of the text. */
  end(): string {
    return this.#replace(this.#held + this.#decoder.end(), true);
  }

  #replace(text: string, isLast: boolean): string {
    if (this.#values.length === 0) return text;
    let masked = '';
    let rest = text;
    while (rest !== '') {
      const mayContinue = this.#values.some((value) => value.length > rest.length && value.startsWith(rest));
      if (mayContinue && !isLast) break;
      const secret = this.#values.find((value) => rest.startsWith(value));
      masked += secret === undefined ? rest.charAt(0) : REPLACEMENT;
      rest = rest.slice(secret?.length ?? 1);
    }
    this.#held = rest;
    return masked;
  }
}
