// A small helper process that spawns commands on behalf of the much larger test process. See `run` in `command.ts`.
import { spawn } from 'node:child_process';
import type { CommandResult, RunRequest, RunResponse } from './command.ts';

process.on('message', (request: RunRequest) => {
  const respond = (response: RunResponse) => process.connected && process.send?.(response);
  execute(request).then(
    (result) => respond({ id: request.id, result }),
    (error: Error) => respond({ id: request.id, error }),
  );
});
// Ignore terminal signals, because the parent still needs this process for its cleanup. This process exits when its IPC
// channel closes.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => undefined);

function execute({ command, args, env, input, timeoutMs }: RunRequest): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { env, stdio: ['pipe', 'pipe', 'pipe'] });
    const stdout: Buffer[] = [];
    const stderr: Buffer[] = [];
    child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
    // A command may exit without reading its input, which is not an error.
    child.stdin.on('error', () => undefined);
    if (typeof input === 'object' && 'open' in input) child.on('exit', () => child.stdin.destroy());
    else child.stdin.end(input);
    const timer = setTimeout(() => {
      child.kill('SIGKILL');
      const partialOutput = `${Buffer.concat(stdout)}${Buffer.concat(stderr)}`;
      reject(
        new Error(`${command} ${args.join(' ')} timed out after ${timeoutMs} ms; output so far: ${partialOutput}`),
      );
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
