import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { run } from './command.ts';

/** So many questions are asked, however soon it is to end. */
const FEWEST = 100;

/** How it went for who asked for a name again and again. */
export interface Asked {
  readonly asked: number;
  readonly answers: readonly string[];
  /** Questions that nobody answered, none of which was asked twice. */
  readonly lost: number;
}

/** Runs in a task's namespace, as text: it may use nothing but its parameters and Node's modules. */
function ask(server: string, question: string, fewest: number): void {
  const { createSocket } = process.getBuiltinModule('node:dgram');
  const socket = createSocket('udp4');
  const message = Buffer.from(question, 'base64');
  const waiting = new Set<number>();
  const answers = new Set<string>();
  let asked = 0;
  socket.on('message', (answer: Buffer) => {
    waiting.delete(answer.readUInt16BE());
    answers.add([...answer.subarray(-4)].join('.'));
  });
  socket.on('error', () => undefined);
  socket.connect(53, server, () => {
    const timer = setInterval(() => {
      asked = (asked + 1) % 0x10000;
      message.writeUInt16BE(asked);
      waiting.add(asked);
      socket.send(message, () => undefined);
    }, 5);
    let looks = 0;
    const finish = (): unknown => {
      if (asked < fewest) return setTimeout(finish, 10);
      clearInterval(timer);
      // The last ones may be on their way, on a busy machine for long.
      if (waiting.size > 0 && ++looks < 500) return setTimeout(finish, 10);
      process.stdout.write(JSON.stringify({ asked, answers: [...answers], lost: waiting.size }));
      return process.exit();
    };
    process.stdin.resume().on('end', finish);
  });
}

/** Asks the node's name server 200 times a second for the address of a name, in a network namespace; what it gives back ends that and tells. */
export function askSteadily(namespace: string, server: string, name: string): () => Promise<Asked> {
  const text = `(${ask.toString()})(${JSON.stringify(server)}, ${JSON.stringify(questionFor(name))}, ${FEWEST})`;
  const enter = `--net=/run/netns/${namespace}`;
  const child = spawn('nsenter', [enter, process.execPath, '-e', text], { stdio: ['pipe', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  return async () => {
    const closed = once(child, 'close');
    child.stdin.end();
    await closed;
    // What `ask` writes.
    return JSON.parse(output) as Asked;
  };
}

/** Asks once, on a connection; gives the last address of the answer. */
export async function askByStream(namespace: string, server: string, name: string): Promise<string> {
  const message = Buffer.from(questionFor(name), 'base64');
  const bytes = [0, message.length, ...message].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  const script = `printf '${bytes}' | busybox nc -w 5 ${server} 53 | tail -c 4 | od -An -tu1`;
  const { stdout } = await run('nsenter', [`--net=/run/netns/${namespace}`, 'sh', '-c', script]);
  return stdout.trim().split(/ +/).join('.');
}

function questionFor(name: string): string {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  return Buffer.from([0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]).toString('base64');
}
