import { succeed } from './command.ts';

const TYPES = { A: 1, PTR: 12, MX: 15, TXT: 16, AAAA: 28, SRV: 33, AXFR: 252 } as const;
const CODES = ['NODATA', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED'];
const HEADER_BYTES = 12;
const POINTER = 0xc0;
const TIMEOUT_MS = 10_000;

export interface Question {
  readonly type: keyof typeof TYPES;
  readonly name: string;
}

/**
 * This function is serialized and run in a container's namespace, so it can use only its parameters and Node's built-in
 * modules.
 */
async function exchange(server: string, isTcp: boolean, timeoutMs: number, queries: readonly string[]): Promise<void> {
  const { once } = process.getBuiltinModule('node:events');
  const overUdp = async (query: Buffer): Promise<Buffer> => {
    const socket = process.getBuiltinModule('node:dgram').createSocket('udp4');
    socket.connect(53, server, () => socket.send(query));
    const [response] = await once(socket, 'message');
    socket.close();
    return response;
  };
  const overTcp = async (query: Buffer): Promise<Buffer> => {
    const socket = process.getBuiltinModule('node:net').connect(53, server);
    socket.write(Buffer.from([0, query.length, ...query]));
    let received = Buffer.alloc(0);
    for await (const chunk of socket) {
      received = Buffer.concat([received, chunk]);
      if (received.length >= 2 && received.length >= 2 + received.readUInt16BE()) break;
    }
    return received.subarray(2);
  };
  const timeout = new Promise<Buffer>((resolve) => setTimeout(resolve, timeoutMs, Buffer.alloc(0)));
  const responses = await Promise.all(
    queries.map((query) => Promise.race([(isTcp ? overTcp : overUdp)(Buffer.from(query, 'base64')), timeout])),
  );
  process.stdout.write(JSON.stringify(responses.map((response) => response.toString('base64'))), () => process.exit());
}

/**
 * Sends queries from the network namespace of a process.
 *
 * @returns For each question, the data of its records. A response without records yields its code, such as `NXDOMAIN`,
 *   or `NODATA` if it reports no error.
 */
export async function queryDns(
  pid: string,
  server: string,
  protocol: 'udp' | 'tcp',
  questions: readonly Question[],
): Promise<ReadonlyArray<readonly string[]>> {
  const parameters = JSON.stringify([server, protocol === 'tcp', TIMEOUT_MS, questions.map(encodeQuery)]);
  const source = `(${exchange.toString()})(...${parameters})`;
  const output = await succeed('nsenter', ['-t', pid, '-n', process.execPath, '-e', source]);
  return (JSON.parse(output) as readonly string[]).map((response) => decodeResponse(Buffer.from(response, 'base64')));
}

/** Returns a query in base64. */
export function encodeQuery({ type, name }: Question): string {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  return Buffer.from([0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, TYPES[type], 0, 1]).toString('base64');
}

function decodeResponse(message: Buffer): readonly string[] {
  if (message.length === 0) return ['no response'];
  const records: string[] = [];
  let offset = readName(message, HEADER_BYTES).end + 4;
  while (records.length < message.readUInt16BE(6)) {
    const { end } = readName(message, offset);
    const [type, start] = [message.readUInt16BE(end), end + 10];
    offset = start + message.readUInt16BE(end + 8);
    if (type === TYPES.A) records.push(message.subarray(start, offset).join('.'));
    else if (type === TYPES.PTR) records.push(readName(message, start).labels.join('.'));
    else if (type === TYPES.SRV) records.push(`port ${message.readUInt16BE(start + 4)}`);
    else records.push(message.toString('hex', start, offset));
  }
  return records.length > 0 ? records : [CODES[message.readUInt8(3) & 0xf] ?? 'unknown code'];
}

function readName(message: Buffer, offset: number): { readonly labels: readonly string[]; readonly end: number } {
  const length = message.readUInt8(offset);
  if (length === 0) return { labels: [], end: offset + 1 };
  if (length >= POINTER)
    return { labels: readName(message, message.readUInt16BE(offset) & 0x3fff).labels, end: offset + 2 };
  const { labels, end } = readName(message, offset + 1 + length);
  return { labels: [message.toString('latin1', offset + 1, offset + 1 + length), ...labels], end };
}
