// The framing of routing netlink. See netlink(7) and rtnetlink(7). Both supported architectures are little-endian.
import { closeSync, readSync, writeSync } from 'node:fs';
import { FAMILIES } from './addresses.ts';
import { call, SystemCallError } from './native.ts';

const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const NETLINK_ROUTE = 0;
const SOL_NETLINK = 270;
/** An error response does not repeat the payload of its request. */
const NETLINK_CAP_ACK = 10;
/** An error response can carry a message. */
const NETLINK_EXT_ACK = 11;

const NLM_F_REQUEST = 1;
const NLM_F_ACK = 4;
const NLMSG_ERROR = 2;
const NLMSGERR_ATTR_MSG = 1;

const HEADER_BYTES = 16;
const ATTRIBUTE_HEADER_BYTES = 4;
/** An error response starts with the error number and the header of its request. */
const ERROR_BYTES = 4 + HEADER_BYTES;

/** The largest response describes one link, in under 2 KiB. */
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
 * write and sends exactly one response, so reading never waits and no sequence numbers are needed.
 */
export class NetlinkSocket implements Disposable {
  readonly #fd = call('socket', FAMILIES.netlink, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);

  constructor() {
    const enabled = int32(1);
    for (const option of [NETLINK_CAP_ACK, NETLINK_EXT_ACK])
      call('setsockopt', this.#fd, SOL_NETLINK, option, enabled, enabled.length);
  }

  /** Sends a message that changes something. Throws a `NetlinkError` if the kernel rejects it. */
  change(message: Message): void {
    this.#exchange({ ...message, flags: message.flags | NLM_F_ACK });
  }

  /** Returns the payload of the response, which is valid until the next message. Throws a `NetlinkError`. */
  query(type: number, ...parts: readonly Buffer[]): Buffer {
    return this.#exchange({ type, flags: 0, parts });
  }

  #exchange({ type, flags, parts }: Message): Buffer {
    const request = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...parts]);
    request.writeUInt32LE(request.length, 0);
    request.writeUInt16LE(type, 4);
    request.writeUInt16LE(flags | NLM_F_REQUEST, 6);
    writeSync(this.#fd, request);

    const payload = responseBuffer.subarray(HEADER_BYTES, readSync(this.#fd, responseBuffer));
    // An acknowledgment is an error response with the number 0.
    const errno = responseBuffer.readUInt16LE(4) === NLMSG_ERROR ? payload.readInt32LE(0) : 0;
    if (errno === 0) return payload;
    const explanation = findAttribute(payload.subarray(ERROR_BYTES), NLMSGERR_ATTR_MSG);
    throw new NetlinkError(errno, explanation?.toString().replace(/\0$/, ''));
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }
}

/** Encodes an attribute whose value is the concatenation of the parts. */
export function attribute(type: number, ...parts: readonly Buffer[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, ATTRIBUTE_HEADER_BYTES);
  const encoded = Buffer.concat([Buffer.alloc(ATTRIBUTE_HEADER_BYTES), ...parts], aligned(length));
  encoded.writeUInt16LE(length, 0);
  encoded.writeUInt16LE(type, 2);
  return encoded;
}

/** Returns the value of the first attribute of this type in a sequence of attributes. */
export function findAttribute(attributes: Buffer, type: number): Buffer | undefined {
  let offset = 0;
  while (offset + ATTRIBUTE_HEADER_BYTES <= attributes.length) {
    const length = Math.max(attributes.readUInt16LE(offset), ATTRIBUTE_HEADER_BYTES);
    const isMatch = attributes.readUInt16LE(offset + 2) === type;
    if (isMatch) return attributes.subarray(offset + ATTRIBUTE_HEADER_BYTES, offset + length);
    offset += aligned(length);
  }
  return undefined;
}

export function int32(value: number): Buffer {
  const encoded = Buffer.allocUnsafe(4);
  encoded.writeInt32LE(value);
  return encoded;
}

function aligned(length: number): number {
  return (length + 3) & ~3;
}
