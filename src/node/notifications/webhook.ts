import http from 'node:http';
import https from 'node:https';
import { unescape as decodePercent } from 'node:querystring';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { type Clock, wallTime, withTimeout } from '../../base/index.ts';
import type { Delivery } from '../../control/index.ts';
import { errorCode } from '../../os/index.ts';
import { nodeError } from '../errors.ts';
import { formatDelivery, type WebhookRequest } from './formats.ts';

export const WEBHOOK_TIMEOUT_MS = 10_000;

const networkReasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'the connection was refused',
  ECONNRESET: 'the server closed the connection',
  ENOTFOUND: 'the host name does not exist',
  EAI_AGAIN: 'the host name could not be resolved',
  EHOSTUNREACH: 'there is no route to the host',
  ENETUNREACH: 'there is no route to the host',
  EPROTO: 'the TLS handshake failed',
};

const failure = (reason: string) => nodeError('webhook-failed', { reason });

/**
 * Sends one request to a destination. It follows no redirect, and it does not read the response body.
 *
 * @throws {RucheError} `webhook-failed`. Its message consists of fixed texts and codes, because the messages of Node.js
 *   quote the host name, and an error page may quote the path.
 */
export async function sendWebhook(clock: Clock, delivery: Delivery, signal: AbortSignal): Promise<void> {
  const request = formatDelivery(delivery, wallTime(clock));
  const what = () => failure(`the server did not respond within ${WEBHOOK_TIMEOUT_MS / 1_000} s`);
  const status = await withTimeout(clock, { timeoutMs: WEBHOOK_TIMEOUT_MS, what, signal }, (deadline) =>
    send(new URL(delivery.url), request, deadline).catch((error: unknown) => {
      throw failure(describeNetworkError(error));
    }),
  );
  if (status < 200 || status >= 300)
    throw failure(`the server responded with status ${status}${explainStatus(status)}`);
}

/** Resolves with the status of the response. A user name and a password in the URL are sent as basic authentication. */
async function send(url: URL, { method, headers, body }: WebhookRequest, signal: AbortSignal): Promise<number> {
  const hasLogin = url.username !== '' || url.password !== '';
  const auth = hasLogin ? `${decodePercent(url.username)}:${decodePercent(url.password)}` : undefined;
  const target = new URL(url);
  target.username = '';
  target.password = '';
  const proxyEnv = process.env;
  const isSecure = url.protocol === 'https:';
  const agent = isSecure ? new https.Agent({ proxyEnv, secureContext: trustedRoots() }) : new http.Agent({ proxyEnv });
  const options = { method, headers: { ...headers, 'user-agent': 'ruche' }, auth, agent, signal };
  try {
    return await new Promise<number>((resolve, reject) => {
      (isSecure ? https : http)
        .request(target, options, (response) => {
          resolve(response.statusCode ?? 0);
          response.destroy();
        })
        .on('error', reject)
        .end(body);
    });
  } finally {
    agent.destroy();
  }
}

let roots: SecureContext | undefined;

/** All requests share the context, because parsing hundreds of CA certificates takes 20 ms of CPU. */
function trustedRoots(): SecureContext {
  roots ??= createSecureContext({ ca: [...getCACertificates('default'), ...getCACertificates('system')] });
  return roots;
}

function describeNetworkError(error: unknown): string {
  const code = String(errorCode(error) ?? 'unknown error');
  if (/CERT|SELF_SIGNED|UNABLE_TO/.test(code)) return `the server's certificate is not trusted (${code})`;
  return networkReasons[code] ?? `the request failed (${code})`;
}

function explainStatus(status: number): string {
  if (status >= 300 && status < 400) return ' (redirects are not followed, so use the final URL)';
  if (status === 400) return ' (check the format)';
  if ([401, 403, 404, 410].includes(status)) return ' (check that the URL is still valid)';
  return status === 429 ? ' (too many requests)' : '';
}
