import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Exchange } from './exchange.ts';

/** Workers are not trusted. They must not see the client's credentials, redirect it, or set its cookies. */
const FORWARDED_HEADERS = /^(content-(type|length)|x-docker-container-path-stat|sec-websocket-(key|version|accept))$/;
/** Resolves when the response headers have arrived. After an upgrade, the tunnel carries the raw stream. */
export function send(tunnel: Duplex, exchange: Exchange, upgradeBody: Buffer | undefined): Promise<IncomingMessage> {
  const { rawPath, query } = exchange.target;
  return new Promise((resolve, reject) => {
    const upgrade = upgradeBody && { connection: 'Upgrade', upgrade: exchange.header('upgrade') ?? 'tcp' };
    const outgoing = request({
      createConnection: () => tunnel,
      method: exchange.route.method,
      path: `/v1.${exchange.apiMinor}${rawPath}${query && `?${query}`}`,
      headers: {
        ...pickHeaders(exchange.request.headers),
        // Node.js sends the body of a GET or DELETE unframed by default, and the node would read it as another request.
        ...(exchange.header('transfer-encoding') !== undefined && { 'transfer-encoding': 'chunked' }),
        ...upgrade,
      },
    });
    outgoing.on('error', reject).once('response', resolve);
    outgoing.once('upgrade', (response, _socket, head) => {
      if (head.length > 0) tunnel.unshift(head);
      resolve(response);
    });
    if (upgradeBody !== undefined || !exchange.hasBody) return void outgoing.end(upgradeBody);
    const body = exchange.bodyStream().once('error', reject);
    // If the node rejects an upload, the rest is discarded so that the client gets to read the error.
    body.pipe(outgoing).once('close', () => body.resume());
  });
}

export function pickHeaders(headers: IncomingHttpHeaders): Record<string, string> {
  const picked = Object.entries(headers).filter(([name]) => FORWARDED_HEADERS.test(name));
  return Object.fromEntries(picked.map(([name, value]) => [name, String(value)]));
}
