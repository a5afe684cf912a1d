import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** Answers requests with JSON until the current test ends. Returns the path of the socket. */
export async function serveJson(
  respond: (request: IncomingMessage, response: ServerResponse) => unknown,
): Promise<string> {
  const server = createServer(async (request, response) => {
    response.setHeader('content-type', 'application/json').end(JSON.stringify(await respond(request, response)));
  });
  const directory = await mkdtemp(join(tmpdir(), 'ruche-api-'));
  const socket = join(directory, 'api.sock');
  await once(server.listen(socket), 'listening');
  onTestFinished(async () => {
    server.close().closeAllConnections();
    await rm(directory, { recursive: true });
  });
  return socket;
}
