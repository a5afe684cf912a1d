// These functions change the calling thread while a synchronous callback runs. Only for a helper process that has no other purpose.
import { closeSync, openSync } from 'node:fs';
import { call, tryCall } from './native.ts';
import { detachNamespaceDirectory } from './network-namespaces.ts';

const CLONE_NEWNS = 0x20000;
const CLONE_NEWUTS = 0x4000000;
const CLONE_NEWIPC = 0x8000000;
const CLONE_NEWNET = 0x40000000;
const MS_REC = 0x4000n;
const MS_SLAVE = 0x80000n;
const PR_GET_SECUREBITS = 27;
const PR_SET_SECUREBITS = 28;
const SECBIT_NO_SETUID_FIXUP = 4n;
const AF_INET = 2;
const SOCK_DGRAM = 2;
const SIOCSIFFLAGS = 0x8914n;
const IFF_UP = 1;
const IFNAMSIZ = 16;
const IFREQ_BYTES = 40;

/**
 * Runs `work` in new mount, IPC and UTS namespaces. They last as long as the processes that it starts, and their mounts never appear on
 * the host. They do not have the mounts of named network namespaces. Afterward, the working directory is `/`.
 *
 * @param network The path of the network namespace to enter. The default is a new one that has only loopback.
 */
export function inNewNamespaces<Result>(network: string | undefined, work: () => Result): Result {
  using files = new DisposableStack();
  const open = (path: string) => files.adopt(openSync(path, 'r'), closeSync);
  const homes = ['mnt', 'ipc', 'uts', 'net'].map((type) => open(`/proc/thread-self/ns/${type}`));
  call('unshare', CLONE_NEWNS | CLONE_NEWIPC | CLONE_NEWUTS);
  try {
    call('mount', 'none', '/', null, MS_REC | MS_SLAVE, null);
    if (network === undefined) enterNewNetwork();
    else call('setns', open(network), CLONE_NEWNET);
    detachNamespaceDirectory();
    return work();
  } finally {
    // The next caller must not inherit these namespaces.
    if (homes.some((home) => tryCall('setns', home, 0) < 0)) process.exit(1);
  }
}

function enterNewNetwork(): void {
  call('unshare', CLONE_NEWNET);
  // See netdevice(7) for the layout of `struct ifreq`.
  const request = Buffer.alloc(IFREQ_BYTES);
  request.write('lo');
  request.writeUInt16LE(IFF_UP, IFNAMSIZ);
  const socket = call('socket', AF_INET, SOCK_DGRAM, 0);
  try {
    call('ioctl', socket, SIOCSIFFLAGS, request);
  } finally {
    closeSync(socket);
  }
}

/** Runs `work` with `id` as the user and group for file access. The thread keeps its capabilities. */
export function withFileSystemId(id: number, work: () => void): void {
  const secureBits = BigInt(call('prctl', PR_GET_SECUREBITS, 0n, 0n, 0n, 0n));
  call('prctl', PR_SET_SECUREBITS, secureBits | SECBIT_NO_SETUID_FIXUP, 0n, 0n, 0n);
  const previousUser = call('setfsuid', id);
  const previousGroup = call('setfsgid', id);
  try {
    work();
  } finally {
    call('setfsuid', previousUser);
    call('setfsgid', previousGroup);
    call('prctl', PR_SET_SECUREBITS, secureBits, 0n, 0n, 0n);
  }
}
