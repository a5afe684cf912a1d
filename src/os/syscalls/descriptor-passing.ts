// Receives a descriptor from another process. See unix(7) and cmsg(3).
import { closeSync, openSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { encodeAddress, FAMILIES } from './addresses.ts';
import { call, native } from './native.ts';

const SOCK_STREAM = 1;
const SOCK_NONBLOCK = 0o4000;
const SOCK_CLOEXEC = 0o2000000;
const MSG_CMSG_CLOEXEC = 0x40000000;
const SCM_RIGHTS = 1;

/** One buffer holds a `struct msghdr`, and then all that it points to. These are the offsets of the parts. */
const LAYOUT = { vector: 56, control: 72, data: 96, end: 104 } as const;
/** The offsets of the type and the data in a `struct cmsghdr`. */
const CONTROL = { type: 12, data: 16 } as const;

/** Returns a listening Unix socket that never blocks. Its path may have any length. */
export function listenAt(path: string): number {
  using files = new DisposableStack();
  const directory = files.adopt(openSync(dirname(path), 'r'), closeSync);
  using unlessListening = new DisposableStack();
  const type = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
  const socket = unlessListening.adopt(call('socket', FAMILIES.unix, type, 0), closeSync);
  const address = encodeAddress({ path: `/proc/self/fd/${directory}/${basename(path)}` });
  call('bind', socket, address, address.length);
  call('listen', socket, 1);
  unlessListening.move();
  return socket;
}

/** Returns the descriptor that a client has already sent to a socket of `listenAt`. Throws if there is none. */
export function acceptDescriptor(listener: number): number {
  using files = new DisposableStack();
  const connection = files.adopt(call('accept4', listener, null, null, SOCK_NONBLOCK | SOCK_CLOEXEC), closeSync);
  const memory = new ArrayBuffer(LAYOUT.end);
  const message = Buffer.from(memory);
  const addressOf = (offset: number) => native().ffi.getRawPointer(message) + BigInt(offset);
  const header = [
    0n,
    0n,
    addressOf(LAYOUT.vector),
    1n,
    addressOf(LAYOUT.control),
    BigInt(LAYOUT.data - LAYOUT.control),
    0n,
  ];
  const vector = [addressOf(LAYOUT.data), BigInt(LAYOUT.end - LAYOUT.data)];
  new BigUint64Array(memory).set([...header, ...vector]);
  call('recvmsg', connection, message, MSG_CMSG_CLOEXEC);
  if (message.readInt32LE(LAYOUT.control + CONTROL.type) !== SCM_RIGHTS) throw new Error('no descriptor has arrived');
  return message.readInt32LE(LAYOUT.control + CONTROL.data);
}
