import { exec, spawn } from '../../os/index.ts';

/** A peer in the same data center replies within 1 ms, and one on another continent within 300 ms. */
const TIMEOUT_MS = 1_000;
/** One missing reply proves nothing, because a packet can be lost and a busy host can be slow to start socat. */
const MAX_ATTEMPTS = 3;
const IP_HEADER_BYTES = 20;
const IPV6_HEADER_BYTES = 40;
const ICMPV6_ECHO_REQUEST = 128;
const ICMPV6_ECHO_REPLY = 129;
/** socat has no name for the option IPV6_DONTFRAG, which is number 62 at level 41. */
const IPV6_DONT_FRAGMENT = 'setsockopt-int=41:62:1';

export interface ProbeTarget {
  /** The network namespace to probe from. Defaults to the namespace of this process. */
  readonly namespace?: string;
  readonly address: string;
}

/** Reports whether a host replies to an ICMP echo request of the given IP packet size, with fragmentation disabled. */
export async function respondsToPing({ namespace, address }: ProbeTarget, bytes = 64): Promise<boolean> {
  if (address.includes(':')) {
    // The kernel computes the checksum. The socket also receives the peer's neighbor discovery messages.
    const request = Buffer.alloc(bytes - IPV6_HEADER_BYTES).fill(ICMPV6_ECHO_REQUEST, 0, 1);
    const isReply = (received: Buffer) => received.includes(Buffer.of(ICMPV6_ECHO_REPLY, 0));
    const socket = `IP6-SENDTO:[${address}]:58,${IPV6_DONT_FRAGMENT}`;
    return (await sendAndReceive(namespace, socket, request, isReply)) !== undefined;
  }
  const reply = await sendAndReceive(
    namespace,
    `IP4-SENDTO:${address}:1,mtudiscover=2`,
    echoRequest(bytes - IP_HEADER_BYTES),
  );
  return reply?.[0] === 0;
}

/** Reports whether a DNS server responds to a query. */
export async function respondsToDns({ namespace, address }: ProbeTarget): Promise<boolean> {
  return (await sendAndReceive(namespace, `UDP4:${address}:53`, rootNsQuery())) !== undefined;
}

/** Reports whether a host responds to a TCP SYN. A reset counts as a response. */
export function respondsToTcp({ namespace, address }: ProbeTarget): Promise<boolean> {
  const [program = '', ...args] = [
    ...nsenterPrefix(namespace),
    'socat',
    '-u',
    '/dev/null',
    `TCP4:${address}:9,connect-timeout=${TIMEOUT_MS / 1_000}`,
  ];
  return exec(program, args).then(
    ({ code, stderr }) => code === 0 || stderr.includes('refused'),
    // Without socat nothing can be probed.
    () => false,
  );
}

function nsenterPrefix(namespace: string | undefined): readonly string[] {
  return namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
}

/** Sends a message with socat and returns the first reply, or `undefined` if every attempt times out. */
async function sendAndReceive(
  namespace: string | undefined,
  socket: string,
  message: Buffer,
  isReply: (received: Buffer) => boolean = () => true,
): Promise<Buffer | undefined> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const reply = await sendOnce(namespace, socket, message, isReply);
    if (reply !== undefined) return reply;
  }
  return undefined;
}

function sendOnce(
  namespace: string | undefined,
  socket: string,
  message: Buffer,
  isReply: (received: Buffer) => boolean,
): Promise<Buffer | undefined> {
  const [program = '', ...args] = [...nsenterPrefix(namespace), 'socat', '-b65536', '-', socket];
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'ignore'] });
    const timer = setTimeout(() => child.kill('SIGKILL'), TIMEOUT_MS);
    child.stdout.on('data', (reply: Buffer) => {
      if (!isReply(reply)) return;
      resolve(reply);
      child.kill('SIGKILL');
    });
    child.on('error', reject);
    child.on('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    // Leave stdin open, because socat would stop waiting for the reply at EOF.
    child.stdin.write(message);
  });
}

/** Builds an ICMP echo request of `bytes` bytes: type 8, code 0, checksum, identifier, sequence number and padding. */
function echoRequest(bytes: number): Buffer {
  const message = Buffer.alloc(bytes + (bytes % 2));
  message.writeUInt8(8);
  message.writeUInt16BE(process.pid & 0xffff, 4);
  let sum = 0;
  for (let offset = 0; offset < message.length; offset += 2) sum += message.readUInt16BE(offset);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  message.writeUInt16BE(~sum & 0xffff, 2);
  return message.subarray(0, bytes);
}

/** Builds a DNS query for the NS records of the root zone. Any DNS server responds to it, if only with an error. */
function rootNsQuery(): Buffer {
  return Buffer.from([0x72, 0x75, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1]);
}
