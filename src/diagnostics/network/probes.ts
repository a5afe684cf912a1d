import { exec, spawn } from '../../os/index.ts';

/** A neighbour in a data centre answers within 1 ms, one on another continent within 300. */
const TIMEOUT_MS = 1_000;
const IP_HEADER_BYTES = 20;

export interface Asked {
  /** The network namespace in which it is asked; none: that of this process. */
  readonly namespace?: string;
  readonly address: string;
}

/** Whether a machine answers a packet of this size on its way, which may not be cut into pieces. */
export async function answersEcho({ namespace, address }: Asked, bytes = 64): Promise<boolean> {
  const answer = await ask(namespace, `IP4-SENDTO:${address}:1,mtudiscover=2`, echoRequest(bytes - IP_HEADER_BYTES));
  return answer?.[0] === 0;
}

/** Whether a name server answers. */
export async function answersNames({ namespace, address }: Asked): Promise<boolean> {
  return (await ask(namespace, `UDP4:${address}:53`, questionForRoot())) !== undefined;
}

/** Whether anything is answered to the first segment of a connection; a refusal is an answer. */
export function answersTcp({ namespace, address }: Asked): Promise<boolean> {
  const [program = '', ...args] = [
    ...inside(namespace),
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

function inside(namespace: string | undefined): readonly string[] {
  return namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
}

/** What comes back first. */
function ask(namespace: string | undefined, socket: string, message: Buffer): Promise<Buffer | undefined> {
  const [program = '', ...args] = [...inside(namespace), 'socat', '-b65536', '-', socket];
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'ignore'] });
    const timer = setTimeout(() => child.kill('SIGKILL'), TIMEOUT_MS);
    child.stdout.once('data', (answer: Buffer) => {
      resolve(answer);
      child.kill('SIGKILL');
    });
    child.on('error', reject);
    child.on('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    // Left open: at its end socat would not wait for an answer.
    child.stdin.write(message);
  });
}

/** Of ICMP: type 8, code 0, checksum, identifier, sequence, and as much as is wanted. */
export function echoRequest(bytes: number): Buffer {
  const message = Buffer.alloc(bytes + (bytes % 2));
  message.writeUInt8(8);
  message.writeUInt16BE(process.pid & 0xffff, 4);
  let sum = 0;
  for (let at = 0; at < message.length; at += 2) sum += message.readUInt16BE(at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  message.writeUInt16BE(~sum & 0xffff, 2);
  return message.subarray(0, bytes);
}

/** The name servers of the root: whoever serves names knows them, or says that it does not. */
function questionForRoot(): Buffer {
  return Buffer.from([0x72, 0x75, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1]);
}
