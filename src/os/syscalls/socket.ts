import { open } from 'node:fs/promises';
import { constants } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { encodeAddress, FAMILIES, type SocketAddress } from './addresses.ts';
import { Descriptor } from './descriptor.ts';
import { call, check, native, tryCall } from './native.ts';
import { callOnThread } from './thread.ts';

const TYPES = { stream: 1, datagram: 2, raw: 3, seqpacket: 5 } as const;
const PROTOCOLS = { default: 0, icmp: 1, tcp: 6, netfilter: 12, icmpv6: 58 } as const;
const SOCK_NONBLOCK = 0o4000;
const SOCK_CLOEXEC = 0o2000000;
const O_PATH = 0o10000000;
const SHUT_RD = 0;
const [SOL_IP, SOL_SOCKET, SOL_IPV6, SOL_NETLINK] = [0, 1, 41, 270];
const SO_ERROR = 4;
const SO_ATTACH_FILTER = 26;

/** The level and the number of each option whose value is an integer. */
const OPTIONS = {
  IP_MTU_DISCOVER: [SOL_IP, 10],
  IPV6_DONTFRAG: [SOL_IPV6, 62],
  NETLINK_LISTEN_ALL_NSID: [SOL_NETLINK, 8],
  NETLINK_NO_ENOBUFS: [SOL_NETLINK, 5],
  SO_RCVBUFFORCE: [SOL_SOCKET, 33],
  SO_SNDBUFFORCE: [SOL_SOCKET, 32],
} as const;

/** The kernel does not announce that the backlog of a Unix socket has room again. */
const BACKLOG_RETRY_MS = 20;

/** An instruction of classic BPF, as in `struct sock_filter`. */
export type FilterInstruction = readonly [code: number, jumpIfTrue: number, jumpIfFalse: number, operand: number];

export interface SocketOptions {
  readonly family: keyof typeof FAMILIES;
  readonly type: keyof typeof TYPES;
  readonly protocol?: keyof typeof PROTOCOLS;
  /** The path of a network namespace. The default is the namespace of this process. */
  readonly namespace?: string | undefined;
}

/** A socket that `node:net` and `node:dgram` cannot create, because of its type or its network namespace. */
export class NativeSocket extends Descriptor {
  static async open({ family, type, protocol = 'default', namespace }: SocketOptions): Promise<NativeSocket> {
    const args = [FAMILIES[family], TYPES[type] | SOCK_NONBLOCK | SOCK_CLOEXEC, PROTOCOLS[protocol]] as const;
    if (namespace === undefined) return new NativeSocket(call('socket', ...args));
    return new NativeSocket(await callOnThread('namespaces', 'socket', namespace, ...args));
  }

  /** Connects to a Unix socket. Its path may have any length, and it is not looked up on this thread. */
  static async connectUnix(path: string, type: SocketOptions['type']): Promise<NativeSocket> {
    await using file = await open(path, O_PATH);
    const socket = await NativeSocket.open({ family: 'unix', type });
    try {
      await socket.connect({ path: `/proc/self/fd/${file.fd}` });
      return socket;
    } catch (error) {
      socket.close();
      throw error;
    }
  }

  bind(address: SocketAddress): void {
    const encoded = encodeAddress(address);
    call('bind', this.fd, encoded, encoded.length);
  }

  /** To limit the wait, use `closeAfter`. */
  async connect(address: SocketAddress): Promise<void> {
    const encoded = encodeAddress(address);
    const attempt = () => tryCall('connect', this.fd, encoded, encoded.length);
    let result = attempt();
    while (result === -constants.errno.EAGAIN) {
      await delay(BACKLOG_RETRY_MS);
      result = attempt();
    }
    if (result === -constants.errno.EINPROGRESS) {
      await this.until('writable');
      result = -this.#takeError();
    }
    check('connect', result);
  }

  /** Sends one packet. It fails with `EAGAIN` if the send buffer is full. */
  sendTo(address: SocketAddress, packet: Buffer): void {
    const encoded = encodeAddress(address);
    call('sendto', this.fd, packet, BigInt(packet.length), 0, encoded, encoded.length);
  }

  /** Makes the peer's further writes to a Unix socket fail. */
  stopReceiving(): void {
    call('shutdown', this.fd, SHUT_RD);
  }

  setOption(name: keyof typeof OPTIONS, value: number): void {
    const [level, option] = OPTIONS[name];
    call('setsockopt', this.fd, level, option, Int32Array.of(value), Int32Array.BYTES_PER_ELEMENT);
  }

  /** Makes the kernel drop the incoming packets that a program rejects. */
  attachFilter(instructions: readonly FilterInstruction[]): void {
    // `struct sock_fprog` points to the instructions. They follow it in the same buffer, which keeps them alive.
    const [headerBytes, instructionBytes] = [16, 8];
    const program = Buffer.from(new ArrayBuffer(headerBytes + instructions.length * instructionBytes));
    program.writeUInt16LE(instructions.length);
    let offset = program.writeBigUInt64LE(native().ffi.getRawPointer(program) + BigInt(headerBytes), 8);
    for (const [code, jumpIfTrue, jumpIfFalse, operand] of instructions) {
      offset = program.writeUInt16LE(code, offset);
      offset = program.writeUInt8(jumpIfTrue, offset);
      offset = program.writeUInt8(jumpIfFalse, offset);
      offset = program.writeUInt32LE(operand, offset);
    }
    call('setsockopt', this.fd, SOL_SOCKET, SO_ATTACH_FILTER, program, headerBytes);
  }

  #takeError(): number {
    const error = Buffer.alloc(4);
    call('getsockopt', this.fd, SOL_SOCKET, SO_ERROR, error, Uint32Array.of(error.length));
    return error.readInt32LE();
  }
}
