import { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { apiError } from '../errors.ts';
import { Exchange } from '../http/exchange.ts';
import { parseTarget } from '../http/path.ts';
import { failWith, type Route, unboundedRoute } from '../http/route.ts';

const MAX_MESSAGE_BYTES = 1024 * 1024;
const START_OPTIONS = Buffer.from(JSON.stringify({ Tty: true }));

/**
 * Returns the route that starts an exec instance with a TTY on a WebSocket, because browsers cannot use Docker's raw
 * streams. It wraps the engine's `POST /exec/{id}/start`, which requires the same permission.
 */
export function terminalRoute(engineRoutes: readonly Route[]): Route {
  const start = engineRoutes.find(({ path }) => path === '/exec/{id}/start');
  const invalid = () => apiError('websocket-required');
  return {
    ...unboundedRoute('GET /exec/{id}/ws', 'container', 'exec', failWith(invalid)),
    async upgrade(exchange) {
      if (exchange.header('upgrade')?.toLowerCase() !== 'websocket') throw invalid();
      if (start?.upgrade === undefined) throw apiError('api-no-such-exec', { id: exchange.param('id') });
      const { WebSocketServer, createWebSocketStream } = await import('ws');
      const started = await start.upgrade(asExecStart(exchange, start), START_OPTIONS);
      if (started.kind !== 'upgrade') return started;
      const accept = (socket: Duplex, head: Buffer) =>
        new Promise<Duplex>((resolve) => {
          // After a failed handshake, the engine gets the closed socket, so that it releases the process.
          if (socket.destroyed) return resolve(socket);
          socket.once('close', () => resolve(socket));
          const server = new WebSocketServer({ noServer: true, maxPayload: MAX_MESSAGE_BYTES, autoPong: false });
          server.handleUpgrade(exchange.request, socket, head, (webSocket) => {
            const stream = createWebSocketStream(webSocket).on('error', () => socket.destroy());
            // A client that sends pings and reads nothing would otherwise fill the memory with pongs.
            webSocket.on('ping', (data) => {
              if (!socket.writableNeedDrain) webSocket.pong(data);
            });
            webSocket.once('close', () => stream.destroy());
            resolve(stream);
          });
        });
      return {
        ...started,
        writesHead: true,
        takeOver: async (socket, head) => started.takeOver(await accept(socket, head), Buffer.alloc(0)),
      };
    },
  };
}

/** Returns the request that the docker CLI would send for the same exec instance. */
function asExecStart({ socket, caller, params, apiMinor }: Exchange, route: Route): Exchange {
  const request = new IncomingMessage(socket);
  request.method = route.method;
  request.url = `/exec/${encodeURIComponent(params.id ?? '')}/start`;
  request.headersDistinct = { 'content-type': ['application/json'] };
  return new Exchange(
    { request, caller, output: socket, isUpgrade: true, body: START_OPTIONS },
    { target: parseTarget(request.url), route, params, apiMinor },
  );
}
