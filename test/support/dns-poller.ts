import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { run } from './command.ts';
import { encodeQuery } from './dns-query.ts';

/** Minimum number of queries to send before stopping. */
const MIN_QUERIES = 100;

/** The result of repeatedly resolving a name. */
export interface DnsPollResult {
  readonly sent: number;
  readonly answers: readonly string[];
  /** Number of queries that got no response. Queries are never retried. */
  readonly lost: number;
}

/**
 * This function is serialized and run in a task's namespace, so it can use only its parameters and Node's built-in
 * modules.
 */
function poll(server: string, query: string, minQueries: number, intervalMs: number): void {
  const { createSocket } = process.getBuiltinModule('node:dgram');
  const socket = createSocket('udp4');
  const message = Buffer.from(query, 'base64');
  const pending = new Set<number>();
  const answers = new Set<string>();
  let sent = 0;
  socket.on('message', (response: Buffer) => {
    pending.delete(response.readUInt16BE());
    answers.add([...response.subarray(-4)].join('.'));
  });
  socket.on('error', () => undefined);
  socket.connect(53, server, () => {
    const timer = setInterval(() => {
      sent = (sent + 1) % 0x10000;
      message.writeUInt16BE(sent);
      pending.add(sent);
      socket.send(message, () => undefined);
    }, intervalMs);
    let checks = 0;
    const finish = (): unknown => {
      if (sent < minQueries) return setTimeout(finish, 10);
      clearInterval(timer);
      // The last responses may still be in flight, for a long time on a busy host.
      if (pending.size > 0 && ++checks < 500) return setTimeout(finish, 10);
      process.stdout.write(JSON.stringify({ sent, answers: [...answers], lost: pending.size }));
      return process.exit();
    };
    process.stdin.resume().on('end', finish);
  });
}

/**
 * Resolves a name every `intervalMs` from a network namespace. The returned function stops the polling and returns the
 * result.
 */
export function startDnsPoller(
  namespace: string,
  server: string,
  name: string,
  intervalMs = 5,
): () => Promise<DnsPollResult> {
  const source = `(${poll.toString()})(${JSON.stringify(server)}, ${JSON.stringify(encodeQuery({ type: 'A', name }))}, ${MIN_QUERIES}, ${intervalMs})`;
  const enter = `--net=/run/netns/${namespace}`;
  const child = spawn('nsenter', [enter, process.execPath, '-e', source], { stdio: ['pipe', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  return async () => {
    const closed = once(child, 'close');
    child.stdin.end();
    await closed;
    // This is the JSON that `poll` prints.
    return JSON.parse(output) as DnsPollResult;
  };
}

/** Resolves a name once over TCP and returns the last address in the response. */
export async function resolveOverTcp(namespace: string, server: string, name: string): Promise<string> {
  const message = Buffer.from(encodeQuery({ type: 'A', name }), 'base64');
  const bytes = [0, message.length, ...message].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  const script = `printf '${bytes}' | busybox nc -w 5 ${server} 53 | tail -c 4 | od -An -tu1`;
  const { stdout } = await run('nsenter', [`--net=/run/netns/${namespace}`, 'sh', '-c', script]);
  return stdout.trim().split(/ +/).join('.');
}
