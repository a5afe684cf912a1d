/** Reads and writes the JSON files that describe a user's data. docs/reference/stored-formats.md lists all formats. */
import { rm } from 'node:fs/promises';
import * as Type from 'typebox';
import { assert, messageOf, type RucheError } from '../../base/index.ts';
import { findViolation } from '../../model/index.ts';
import { readIfExists, replaceFile } from '../../os/index.ts';
import { volumeDataError } from '../errors.ts';

/** A schema for each field of `T`. The type check therefore fails until a new field has one. */
export type FieldSchemas<T> = Readonly<Record<keyof T, Type.TSchema>>;

export interface FormatDefinition<T> {
  /**
   * Raise it for a change that the previous release would misread, and keep reading the earlier versions. A new version
   * may be written only from a new feature level on. An optional field that older code can ignore needs no new version.
   */
  readonly version: number;
  readonly fields: FieldSchemas<T>;
  /** What the user can do about a damaged file. */
  readonly remedy: string;
}

const versioned = Type.Object(
  { version: Type.Optional(Type.Integer({ minimum: 1, description: 'a positive integer' })) },
  { description: 'a JSON object' },
);

/**
 * A format of JSON files, each of which has its version in the field `version`. A file without that field has version 1.
 *
 * All methods throw `stored-file-damaged` or `stored-file-newer` for a file that they cannot read, and leave it as it is.
 */
export class StoredFormat<T extends object> {
  readonly version: number;
  readonly #schema: Type.TSchema;
  readonly #remedy: string;

  constructor({ version, fields, remedy }: FormatDefinition<T>) {
    this.version = version;
    this.#schema = Type.Object(fields);
    this.#remedy = remedy;
  }

  encode(value: T): string {
    const violation = findViolation(this.#schema, value);
    assert(violation === undefined, `a file must be readable again, but ${violation?.at} ${violation?.problem}`);
    return JSON.stringify({ version: this.version, ...value });
  }

  /** @param file Names the text in an error. */
  decode(text: string, file: string): T {
    const requireShape = (schema: Type.TSchema, value: unknown) => {
      const violation = findViolation(schema, value);
      if (violation !== undefined) throw this.damaged(file, `${violation.at.slice(1) || 'it'} ${violation.problem}`);
    };

    let parsed: { readonly version?: number };
    try {
      parsed = JSON.parse(text);
    } catch (error) {
      // The parser's message quotes the file, which can have any bytes.
      throw this.damaged(file, messageOf(error).replaceAll(/[^ -~]/g, '?'));
    }
    requireShape(versioned, parsed);
    const { version = 1, ...value } = parsed;
    if (version > this.version) throw volumeDataError('stored-file-newer', { file, version, supported: this.version });
    requireShape(this.#schema, value);
    return value as T; // The schema has each field of T.
  }

  /** Returns the error for a damaged file. */
  damaged(file: string, reason: string): RucheError {
    return volumeDataError('stored-file-damaged', { file, reason, remedy: this.#remedy });
  }

  /** Returns `undefined` if the file does not exist. */
  async read(file: string): Promise<T | undefined> {
    const text = await readIfExists(file);
    return text === undefined ? undefined : this.decode(text, file);
  }

  /** Creates or replaces a file, durably. */
  async write(file: string, value: T): Promise<void> {
    await this.read(file);
    await replaceFile(file, this.encode(value));
  }

  /** Succeeds if the file does not exist. */
  async remove(file: string): Promise<void> {
    await this.read(file);
    await rm(file, { force: true });
  }
}
