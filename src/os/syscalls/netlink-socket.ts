// The framing of netlink. See netlink(7) and rtnetlink(7). Both supported architectures are little-endian.
import { closeSync, readSync, writeSync } from 'node:fs';
import { FAMILIES } from './addresses.ts';
import { call, SystemCallError } from './native.ts';

const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const PROTOCOLS = { route: 0, netfilter: 12 } as const;
const SOL_NETLINK = 270;
/** An error response does not repeat the payload of its request. */
const NETLINK_CAP_ACK = 10;
/** An error response can carry a message. */
const NETLINK_EXT_ACK = 11;

const NLM_F_REQUEST = 1;
const NLM_F_ACK = 4;
const NLM_F_DUMP = 0x300;
const NLMSG_ERROR = 2;
const NLMSG_DONE = 3;
const NLMSGERR_ATTR_MSG = 1;

const HEADER_BYTES = 16;
const ATTRIBUTE_HEADER_BYTES = 4;
/** The two highest bits of an attribute's type are flags. */
const ATTRIBUTE_TYPE_MASK = 0x3fff;
/** An error response starts with the error number and the header of its request. */
const ERROR_BYTES = 4 + HEADER_BYTES;

/** The kernel fills at most this much with one part of a listing. */
const responseBuffer = Buffer.alloc(32 * 1024);

export interface Message {
  readonly type: number;
  /** Flags in addition to `NLM_F_REQUEST` and `NLM_F_ACK`. */
  readonly flags: number;
  /** The fixed structure of the message type, followed by attributes. */
  readonly parts: readonly Buffer[];
}

/** A request that the kernel has rejected. */
export class NetlinkError extends SystemCallError {
  /** @param explanation The kernel's message, if it has sent one. */
  constructor(errno: number, explanation: string | undefined) {
    super('netlink', errno);
    this.message = explanation ?? this.reason;
  }
}

/**
 * A blocking socket for the namespace that the thread is in when it is opened. The kernel handles a request during the
 * write and responds immediately, so reading never waits and no sequence numbers are needed.
 */
export class NetlinkSocket implements Disposable {
  readonly #fd: number;

  constructor(protocol: keyof typeof PROTOCOLS = 'route') {
    this.#fd = call('socket', FAMILIES.netlink, SOCK_RAW | SOCK_CLOEXEC, PROTOCOLS[protocol]);
    const enabled = int32(1);
    for (const option of [NETLINK_CAP_ACK, NETLINK_EXT_ACK])
      call('setsockopt', this.#fd, SOL_NETLINK, option, enabled, enabled.length);
  }

  /** Sends a message that changes something. Throws a `NetlinkError` if the kernel rejects it. */
  change(message: Message): void {
    this.#exchange([acknowledged(message)]);
  }

  /** Returns the payload of the response, which is valid until the next message. Throws a `NetlinkError`. */
  query(type: number, ...parts: readonly Buffer[]): Buffer {
    return this.#exchange([{ type, flags: 0, parts }]);
  }

  /**
   * Sends messages in one packet. Exactly one of them must be `acknowledged`. Throws a `NetlinkError` for the first that the
   * kernel rejects. Close the socket then, because more responses may follow.
   */
  changeTogether(messages: readonly Message[]): void {
    this.#exchange(messages);
  }

  /** Returns the payload of each object of a type. Throws a `NetlinkError`. */
  list(type: number, ...parts: readonly Buffer[]): Buffer[] {
    writeSync(this.#fd, encodeMessage({ type, flags: NLM_F_DUMP, parts }));
    const payloads: Buffer[] = [];
    for (;;) {
      let packet = Buffer.from(this.#read());
      while (packet.length > 0) {
        const payload = payloadOf(packet);
        if (packet.readUInt16LE(4) === NLMSG_DONE) return payloads;
        payloads.push(payload);
        packet = packet.subarray(aligned(HEADER_BYTES + payload.length));
      }
    }
  }

  #exchange(messages: readonly Message[]): Buffer {
    writeSync(this.#fd, Buffer.concat(messages.map(encodeMessage)));
    return payloadOf(this.#read());
  }

  #read(): Buffer {
    return responseBuffer.subarray(0, readSync(this.#fd, responseBuffer));
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }
}

/** Makes the kernel respond to a message even if it succeeds. */
export function acknowledged(message: Message): Message {
  return { ...message, flags: message.flags | NLM_F_ACK };
}

function encodeMessage({ type, flags, parts }: Message): Buffer {
  const encoded = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...parts]);
  encoded.writeUInt32LE(encoded.length, 0);
  encoded.writeUInt16LE(type, 4);
  encoded.writeUInt16LE(flags | NLM_F_REQUEST, 6);
  return encoded;
}

/** Returns the payload of the first message in a packet, or throws the error that this message reports. */
function payloadOf(packet: Buffer): Buffer {
  const payload = packet.subarray(HEADER_BYTES, packet.readUInt32LE(0));
  // An acknowledgment is an error response with the number 0. The end of a listing has such a number too.
  const type = packet.readUInt16LE(4);
  const errno = type === NLMSG_ERROR || type === NLMSG_DONE ? payload.readInt32LE(0) : 0;
  if (errno === 0) return payload;
  const explanation = findAttribute(payload.subarray(ERROR_BYTES), NLMSGERR_ATTR_MSG);
  throw new NetlinkError(errno, explanation?.toString().replace(/\0$/, ''));
}

/** Encodes an attribute whose value is the concatenation of the parts. */
export function attribute(type: number, ...parts: readonly Buffer[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, ATTRIBUTE_HEADER_BYTES);
  const encoded = Buffer.concat([Buffer.alloc(ATTRIBUTE_HEADER_BYTES), ...parts], aligned(length));
  encoded.writeUInt16LE(length, 0);
  encoded.writeUInt16LE(type, 2);
  return encoded;
}

export interface Attribute {
  readonly type: number;
  readonly value: Buffer;
}

/** Decodes a sequence of attributes. */
export function attributesOf(attributes: Buffer): Attribute[] {
  const decoded: Attribute[] = [];
  let offset = 0;
  while (offset + ATTRIBUTE_HEADER_BYTES <= attributes.length) {
    const length = Math.max(attributes.readUInt16LE(offset), ATTRIBUTE_HEADER_BYTES);
    const type = attributes.readUInt16LE(offset + 2) & ATTRIBUTE_TYPE_MASK;
    decoded.push({ type, value: attributes.subarray(offset + ATTRIBUTE_HEADER_BYTES, offset + length) });
    offset += aligned(length);
  }
  return decoded;
}

/** Returns the value of the first attribute of this type in a sequence of attributes. */
export function findAttribute(attributes: Buffer, type: number): Buffer | undefined {
  return attributesOf(attributes).find((each) => each.type === type)?.value;
}

export function int32(value: number): Buffer {
  const encoded = Buffer.allocUnsafe(4);
  encoded.writeInt32LE(value);
  return encoded;
}

function aligned(length: number): number {
  return (length + 3) & ~3;
}
