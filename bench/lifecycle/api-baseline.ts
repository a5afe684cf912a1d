import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:fs';
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from './client.ts';

/** The baseline for API latency: a stub server in its own process that only writes each request body to disk. */
export class ApiBaseline {
  readonly client: Client;
  readonly #directory: string;
  readonly #server: ChildProcess;

  private constructor(directory: string, server: ChildProcess) {
    this.#directory = directory;
    this.#server = server;
    this.client = new Client(socketPath(directory));
  }

  /** Starts the server, which returns `responseBody` for every GET. */
  static async open(responseBody: string): Promise<ApiBaseline> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-calls-'));
    const server = fork(import.meta.filename, [directory, responseBody]);
    await Promise.race([
      once(server, 'message'),
      once(server, 'exit').then(() => Promise.reject(new Error('the baseline API server exited during startup'))),
    ]);
    return new ApiBaseline(directory, server);
  }

  async close(): Promise<void> {
    this.client.close();
    this.#server.kill();
    if (this.#server.exitCode === null && this.#server.signalCode === null) await once(this.#server, 'exit');
    await rm(this.#directory, { recursive: true });
  }
}

const socketPath = (directory: string) => join(directory, 'socket');

/**
 * Serves GET requests from memory. For other requests, appends the body to a file in one synchronous write, as the
 * daemon does with its Raft log, and then responds.
 */
async function serve(directory: string, responseBody: string): Promise<void> {
  const file = await open(join(directory, 'log'), constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC, 0o600);
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', async () => {
      if (request.method !== 'GET') await writeFully(file, Buffer.concat(chunks));
      response.setHeader('Content-Type', 'application/json');
      response.end(request.method === 'GET' ? responseBody : '{"ID":"0000000000000000000000000"}\n');
    });
  });
  server.listen(socketPath(directory), () => process.send?.('listening'));
}

async function writeFully(file: FileHandle, bytes: Buffer): Promise<void> {
  const { bytesWritten } = await file.write(bytes);
  if (bytesWritten !== bytes.length) throw new Error(`short write: ${bytesWritten} of ${bytes.length} bytes`);
}

const [, program, directory, responseBody] = process.argv;
if (program === import.meta.filename && directory !== undefined && responseBody !== undefined)
  await serve(directory, responseBody);
