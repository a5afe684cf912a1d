import { createServer } from 'node:net';
import type { HostPort } from '../../api/index.ts';
import { messageOf } from '../../base/index.ts';

/** Why nobody can listen there now; nothing where it is free. */
export function listenProblem({ host, port }: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve(messageOf(error)));
    server.listen({ host, port }, () => server.close(() => resolve(undefined)));
  });
}
