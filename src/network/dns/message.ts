/**
 * As much of DNS as it takes to answer. What is read is one question, in which no name is ever compressed; what is written repeats it as it came.
 *
 *   message   | u16 id | u16 flags | u16 questions | u16 answers | u16 authorities | u16 additionals | question | records |
 *   question  | name | u16 type | u16 class |
 *   record    | name | u16 type | u16 class | u32 seconds to keep | u16 length | data |
 *   name      | u8 length | label | … | 0 |     or u16 0xc000 + where in the message it stands
 */
const HEADER_BYTES = 12;
const MOST_LABEL_BYTES = 63;
const MOST_NAME_BYTES = 255;

/** Resource types that are answered. */
export const types = { A: 1, PTR: 12, AAAA: 28, SRV: 33 } as const;
const OPT = 41;
const INTERNET = 1;

/** How an answer ends. */
export const codes = { fine: 0, unreadable: 1, failed: 2, noSuchName: 3, notBuilt: 4 } as const;

/** What a client takes in a datagram that does not say it, and what any gets: more would travel in pieces. */
const FEW_BYTES = 512;
const MOST_BYTES = 1_232;
/** On a connection. */
export const MOST_STREAM_BYTES = 0xffff;

/** How long a client may remember an answer, s: tasks come and go. */
const KEEP_S = 1;

export interface Query {
  /** In small letters, as it stands in messages but for the end: see `wireName`. */
  readonly name: string;
  readonly type: number;
  /** Whether it is of the class of all addresses and names; others are long out of use. */
  readonly isInternet: boolean;
  /** Where in the message the question ends. */
  readonly end: number;
  /** Whether the client knows of extensions (EDNS), and is told of ours. */
  readonly isExtended: boolean;
  /** What it takes in a datagram. */
  readonly mostBytes: number;
}

export interface Answer {
  readonly code: number;
  readonly records: readonly Resource[];
}

export interface Resource {
  readonly type: number;
  readonly data: Uint8Array;
}

/** The question of a message; `undefined` when it has none that can be answered. */
export function readQuery(message: Buffer): Query | undefined {
  // A question of the usual kind, and a single one.
  if (message.length < HEADER_BYTES + 5 || ((message[2] ?? 0) & 0xf8) !== 0 || message.readUInt16BE(4) !== 1)
    return undefined;
  let at = HEADER_BYTES;
  for (let length = message[at] ?? 0; length !== 0; length = message[at] ?? 0) {
    at += length + 1;
    if (length > MOST_LABEL_BYTES || at - HEADER_BYTES >= MOST_NAME_BYTES || at >= message.length) return undefined;
  }
  const end = at + 5;
  if (end > message.length) return undefined;
  // Of what may follow, extensions come first: a name of no labels, their type, and the bytes that the client takes.
  const isExtended = message.length >= end + 11 && message[end] === 0 && message.readUInt16BE(end + 1) === OPT;
  return {
    name: message.toString('latin1', HEADER_BYTES, at).toLowerCase(),
    type: message.readUInt16BE(at + 1),
    isInternet: message.readUInt16BE(at + 3) === INTERNET,
    end,
    isExtended,
    mostBytes: isExtended ? Math.min(MOST_BYTES, Math.max(FEW_BYTES, message.readUInt16BE(end + 3))) : FEW_BYTES,
  };
}

export interface Form {
  readonly mostBytes: number;
  /** Which of the records comes first, counted on and on: clients go to the first. */
  readonly turn: number;
}

/** The answer to a question. What does not fit is left out, and the client told to ask again on a connection. Hot path: bench `dns`. */
export function writeAnswer(
  message: Buffer,
  { end, isExtended }: Query,
  { code, records }: Answer,
  { mostBytes, turn }: Form,
): Buffer {
  const first = records.length === 0 ? 0 : turn % records.length;
  let size = end + (isExtended ? 11 : 0);
  let count = 0;
  for (; count < records.length; count++) {
    const { data } = records[(first + count) % records.length] as Resource; // below their number
    if (size + 12 + data.length > mostBytes) break;
    size += 12 + data.length;
  }
  const answer = Buffer.allocUnsafe(size);
  message.copy(answer, 0, 0, end);
  // An answer, by who knows; cut off; whether others were to be asked is repeated.
  answer[2] = 0x84 | (count < records.length ? 0x02 : 0) | ((message[2] ?? 0) & 0x01);
  answer[3] = 0x80 | code;
  answer.writeUInt16BE(count, 6);
  answer.writeUInt16BE(0, 8);
  answer.writeUInt16BE(isExtended ? 1 : 0, 10);
  let at = end;
  for (let index = 0; index < count; index++) {
    const { type, data } = records[(first + index) % records.length] as Resource; // as above
    answer.writeUInt16BE(0xc000 | HEADER_BYTES, at);
    answer.writeUInt16BE(type, at + 2);
    answer.writeUInt16BE(INTERNET, at + 4);
    answer.writeUInt32BE(KEEP_S, at + 6);
    answer.writeUInt16BE(data.length, at + 10);
    answer.set(data, at + 12);
    at += 12 + data.length;
  }
  if (isExtended) {
    answer.fill(0, at);
    answer.writeUInt16BE(OPT, at + 1);
    answer.writeUInt16BE(MOST_BYTES, at + 3);
  }
  return answer;
}

/** The answer to what is no question that can be read; nothing to answers, or two servers could go on for ever. */
export function writeRefusal(message: Buffer): Buffer | undefined {
  const [, , flags = 0] = message;
  if (message.length < HEADER_BYTES || (flags & 0x80) !== 0) return undefined;
  const answer = Buffer.alloc(HEADER_BYTES);
  message.copy(answer, 0, 0, 2);
  answer[2] = 0x80 | flags;
  answer[3] = (flags & 0x78) === 0 ? codes.unreadable : codes.notBuilt;
  return answer;
}

/** A name as it stands in messages, but for the end: each label behind its length. By it names are looked up, in small letters. */
export function wireName(name: string): string {
  return name
    .split('.')
    .map((label) => String.fromCharCode(label.length) + label)
    .join('')
    .toLowerCase();
}

/** The labels of such a name. */
export function labelsOf(wire: string): readonly string[] {
  const labels: string[] = [];
  for (let at = 0; at < wire.length; at += wire.charCodeAt(at) + 1)
    labels.push(wire.slice(at + 1, at + 1 + wire.charCodeAt(at)));
  return labels;
}

/** A name as the data of a record. */
export function nameData(name: string): Buffer {
  return Buffer.from(`${wireName(name)}\0`, 'latin1');
}

// Messages on a connection: | u16 length | message | …

export function framed(message: Uint8Array): Buffer {
  const whole = Buffer.allocUnsafe(message.length + 2);
  whole.writeUInt16BE(message.length);
  whole.set(message, 2);
  return whole;
}

/** The messages of a connection. At most one is held that is not whole yet. */
export async function* messagesOf(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of stream) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= 2 && rest.length >= rest.readUInt16BE() + 2) {
      const end = rest.readUInt16BE() + 2;
      yield rest.subarray(2, end);
      rest = rest.subarray(end);
    }
  }
}
