// A small process that starts programs for a large one: see `run`.
import { spawn } from 'node:child_process';
import type { Answer, CommandResult, Order } from './command.ts';

process.on('message', (order: Order) => {
  const answer = (what: Answer) => process.connected && process.send?.(what);
  carryOut(order).then(
    (result) => answer({ id: order.id, result }),
    (error: Error) => answer({ id: order.id, error }),
  );
});
// An interrupt from the terminal is for who asks, and who has to clean up then. This one ends with its channel.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => undefined);

function carryOut({ command, args, env, input, timeoutMs }: Order): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { env, stdio: ['pipe', 'pipe', 'pipe'] });
    const stdout: Buffer[] = [];
    const stderr: Buffer[] = [];
    child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
    // A program that ends without reading its input is no failure of ours.
    child.stdin.on('error', () => undefined);
    if (typeof input === 'object' && 'open' in input) child.on('exit', () => child.stdin.destroy());
    else child.stdin.end(input);
    const timer = setTimeout(() => {
      child.kill('SIGKILL');
      const sofar = `${Buffer.concat(stdout)}${Buffer.concat(stderr)}`;
      reject(new Error(`${command} ${args.join(' ')} did not end within ${timeoutMs} ms; so far: ${sofar}`));
    }, timeoutMs);
    child.on('error', (error) => {
      clearTimeout(timer);
      reject(error);
    });
    child.on('close', (code) => {
      clearTimeout(timer);
      resolve({ status: code ?? 128, stdout: `${Buffer.concat(stdout)}`, stderr: `${Buffer.concat(stderr)}` });
    });
  });
}
