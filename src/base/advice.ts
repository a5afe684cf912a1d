/** What this package knows of a `Remedy`, which the model defines. */
export interface AnyRemedy {
  readonly Kind: string;
}

/** A message for people, with the remedies that it recommends as data. The model's `advise` creates one. */
export class Advice<Remedy extends AnyRemedy = AnyRemedy> {
  readonly text: string;
  readonly remedies: readonly Remedy[];

  constructor(text: string, remedies: readonly Remedy[]) {
    this.text = text;
    this.remedies = remedies;
  }

  toString(): string {
    return this.text;
  }
}

/** Returns the remedies of a message. Plain text has none. */
export function remediesIn<Remedy extends AnyRemedy>(message: string | Advice<Remedy>): readonly Remedy[] {
  return message instanceof Advice ? message.remedies : [];
}
