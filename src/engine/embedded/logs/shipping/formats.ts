import { randomBytes } from 'node:crypto';
import { deflateSync, gzipSync } from 'node:zlib';
import { Packr } from 'msgpackr';
import { parseLogFlag, parseSyslogFacility, type Timestamp } from '../../../../model/index.ts';
import type { LogMessage } from './messages.ts';
import type { ShippingTarget } from './target.ts';

export interface EncodedBatch {
  /** Each frame is one datagram, or a part of a stream. */
  readonly frames: readonly Buffer[];
  /** The ID with which the collector acknowledges the batch, if the protocol asks for that. */
  readonly ack?: string;
}

export type Encoder = (messages: readonly LogMessage[]) => EncodedBatch;

/** Returns a function that encodes a container's messages with the fields that Docker Engine 20.10 sends. */
export function createEncoder(target: ShippingTarget): Encoder {
  return { syslog, gelf, fluentd, journald }[target.driver](target);
}

/** The syslog severities `info` and `err`. GELF and the journal use them too. */
const SEVERITY = { stdout: 6, stderr: 3 } as const;
const NEWLINE = Buffer.from('\n');

const hasContent = ({ bytes }: LogMessage): boolean => bytes.length > 0;
const nanosecondsOf = (at: Timestamp): string => at.slice(20, -1).padEnd(9, '0');

/** Remembers the last result, because the lines that a container writes together have the same time. */
function cacheLast<T>(convert: (at: Timestamp) => T): (at: Timestamp) => T {
  let last: { readonly at: Timestamp; readonly value: T } | undefined;
  return (at) => {
    if (last?.at !== at) last = { at, value: convert(at) };
    return last.value;
  };
}

function syslog({ options, address, hostname, tag }: ShippingTarget): Encoder {
  const format = options['syslog-format'] ?? '';
  const facility = (parseSyslogFacility(options['syslog-facility']) ?? 0) * 8;
  const isRfc5424 = format.startsWith('rfc5424');
  const header = cacheLast((at) => {
    if (isRfc5424) {
      const fraction = format === 'rfc5424micro' ? `.${nanosecondsOf(at).slice(0, 6)}` : '';
      return `1 ${at.slice(0, 19)}${fraction}Z ${hostname} ${tag} ${process.pid} ${tag} - `;
    }
    // RFC 3164 uses local time, and pads the day with a space.
    const [, month, day = '', , time] = new Date(at).toString().split(' ');
    const host = format === 'rfc3164' ? `${hostname} ` : '';
    return `${month} ${day.replace(/^0/, ' ')} ${time} ${host}${tag}[${process.pid}]: `;
  });
  const encode = ({ stream, at, bytes }: LogMessage): Buffer => {
    const start = `<${facility + SEVERITY[stream]}>${header(at)}`;
    // RFC 5425 puts the length before each message.
    const length = isRfc5424 && address.protocol === 'tls' ? `${Buffer.byteLength(start) + bytes.length + 1} ` : '';
    return Buffer.concat([Buffer.from(length + start), bytes, NEWLINE]);
  };
  return (messages) => ({ frames: messages.filter(hasContent).map(encode) });
}

const GELF_DATAGRAM_BYTES = 1420;
const GELF_CHUNK_BYTES = GELF_DATAGRAM_BYTES - 12;
/** Together with the limits on lines and attributes, this keeps a message within GELF's 128 chunks. */
const MAX_COMMAND_LENGTH = 4096;

/**
 * Returns the field for a label or a variable. GELF forbids `_id`. Logstash removes the first underscore, reads brackets as
 * a path, and lets the result replace its own fields.
 */
function gelfField(name: string): string {
  const field = name.replaceAll(/[^\w./-]/g, '_').replace(/^_+/, '');
  return /^(id|host|source_host|message|)$/.test(field) ? `_attribute_${field}` : `_${field}`;
}

function gelf(target: ShippingTarget): Encoder {
  const { options, address, attributes } = target;
  const common = JSON.stringify({
    version: '1.1',
    host: target.hostname,
    ...Object.fromEntries(Object.entries(attributes).map(([name, value]) => [gelfField(name), value])),
    _command: target.command.slice(0, MAX_COMMAND_LENGTH),
    _container_id: target.id,
    _container_name: target.name,
    _created: target.createdAt,
    _image_id: target.imageId,
    _image_name: target.imageName,
    _tag: target.tag,
  }).slice(0, -1);
  const seconds = cacheLast((at) => Date.parse(at) / 1000);
  const compression = options['gelf-compression-type'];
  const level = Number(options['gelf-compression-level'] ?? 1);
  const encode = ({ stream, at, bytes }: LogMessage): Buffer | Buffer[] => {
    const text = JSON.stringify(bytes.toString());
    const json = `${common},"short_message":${text},"timestamp":${seconds(at)},"level":${SEVERITY[stream]}}`;
    if (address.protocol === 'tcp') return Buffer.from(`${json}\0`);
    if (compression === 'none') return gelfChunks(Buffer.from(json));
    // The default buffers are far larger than a typical message, and allocating them would take most of the time.
    return gelfChunks((compression === 'zlib' ? deflateSync : gzipSync)(json, { level, chunkSize: 1024, memLevel: 4 }));
  };
  return (messages) => ({ frames: messages.filter(hasContent).flatMap(encode) });
}

function gelfChunks(message: Buffer): Buffer[] {
  if (message.length <= GELF_DATAGRAM_BYTES) return [message];
  const id = randomBytes(8);
  const length = Math.ceil(message.length / GELF_CHUNK_BYTES);
  return Array.from({ length }, (_, index) => {
    const content = message.subarray(index * GELF_CHUNK_BYTES, (index + 1) * GELF_CHUNK_BYTES);
    return Buffer.concat([Buffer.of(0x1e, 0x0f, ...id, index, length), content]);
  });
}

const packr = new Packr({ useRecords: false });
/** Returns the MessagePack header of an array with up to 15 elements. */
const shortArray = (length: number): Buffer => Buffer.of(0x90 + length);

/** Encodes Fluentd's forward protocol. msgpackr registers extension types globally, so `EventTime` is written here. */
function fluentd({ options, id, name, tag, attributes }: ShippingTarget): Encoder {
  const isPrecise = parseLogFlag(options['fluentd-sub-second-precision'] ?? '');
  const time = cacheLast((at) => {
    const seconds = Math.floor(Date.parse(at) / 1000);
    if (!isPrecise) return packr.pack(seconds);
    const eventTime = Buffer.alloc(10).fill(0xd7, 0, 1);
    eventTime.writeUInt32BE(seconds, 2);
    eventTime.writeUInt32BE(Number(nanosecondsOf(at)), 6);
    return eventTime;
  });
  const common = { ...attributes, container_id: id, container_name: `/${name}`, source: '', log: '' };
  const record = ({ stream, bytes, part }: LogMessage): Buffer =>
    packr.pack({
      ...common,
      source: stream,
      log: bytes.toString(),
      ...(part && {
        partial_message: 'true',
        partial_id: part.id,
        partial_ordinal: String(part.ordinal),
        partial_last: String(part.isLast),
      }),
    });
  if (!parseLogFlag(options['fluentd-request-ack'] ?? '')) {
    const start = Buffer.concat([shortArray(4), packr.pack(tag)]);
    const end = packr.pack({});
    return (messages) => ({ frames: messages.flatMap((message) => [start, time(message.at), record(message), end]) });
  }
  // In the protocol's forward mode, one acknowledgment covers a whole batch.
  return (messages) => {
    const ack = randomBytes(16).toString('base64');
    const count = Buffer.of(0xdc, messages.length >> 8, messages.length & 0xff);
    const entries = messages.flatMap((message) => [shortArray(2), time(message.at), record(message)]);
    return { frames: [shortArray(3), packr.pack(tag), count, ...entries, packr.pack({ chunk: ack })], ack };
  };
}

/** The journal trusts these fields from a sender that is root, or the driver sets them for each message. */
const RESERVED_JOURNAL_FIELD = /^(MESSAGE(_ID)?|PRIORITY|(USER_)?UNIT|(SYSLOG|OBJECT|COREDUMP|CONTAINER_PARTIAL)_.*|)$/;

/** Encodes the native protocol of systemd's journal. */
function journald({ id, name, tag, imageName, attributes }: ShippingTarget): Encoder {
  const extra = Object.entries(attributes).flatMap(([key, value]) => {
    const field = key.replaceAll(/\W/g, '_').replace(/^_+/, '').toUpperCase();
    return RESERVED_JOURNAL_FIELD.test(field) ? [] : [[field, value] as const];
  });
  const fields = {
    ...Object.fromEntries(extra),
    CONTAINER_ID: id.slice(0, 12),
    CONTAINER_ID_FULL: id,
    CONTAINER_NAME: name,
    CONTAINER_TAG: tag,
    IMAGE_NAME: imageName,
    SYSLOG_IDENTIFIER: tag,
  };
  const common = Buffer.concat(Object.entries(fields).map(journalField));
  const encode = ({ stream, at, bytes, part }: LogMessage): Buffer => {
    let text = `PRIORITY=${SEVERITY[stream]}\nSYSLOG_TIMESTAMP=${at}\n`;
    if (part !== undefined)
      text += `CONTAINER_PARTIAL_ID=${part.id}\nCONTAINER_PARTIAL_ORDINAL=${part.ordinal}\nCONTAINER_PARTIAL_LAST=${part.isLast}\n`;
    if (part?.isLast === false) text += 'CONTAINER_PARTIAL_MESSAGE=true\n';
    return Buffer.concat([common, Buffer.from(`${text}MESSAGE=`), bytes, NEWLINE]);
  };
  return (messages) => ({ frames: messages.map(encode) });
}

/** Uses the form with an explicit length, so that a newline in the value cannot start another field. */
function journalField([name, value]: readonly [string, string]): Buffer {
  const length = Buffer.alloc(8);
  length.writeUInt32LE(Buffer.byteLength(value));
  return Buffer.concat([Buffer.from(`${name}\n`), length, Buffer.from(`${value}\n`)]);
}
