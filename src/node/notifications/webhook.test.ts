import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { messageOf } from '../../base/index.ts';
import type { Delivery } from '../../control/index.ts';
import { type DestinationFormat, timestamp } from '../../model/index.ts';
import { formatDelivery } from './formats.ts';
import { sendWebhook, WEBHOOK_TIMEOUT_MS } from './webhook.ts';

const HOSTILE = '```\r\nX-Actions: view\n<!channel> <https://evil.example|click> @everyone [a](https://evil.example) &';

function delivery(format: DestinationFormat, messages: readonly string[], url = '', Key = ''): Delivery {
  const Events = messages.map((Message) => ({ Type: 'problem-started', Key, Message, Time: timestamp(0) }) as const);
  const notification = { ID: 'id', Events, OmittedEvents: 0, OpenProblems: Events.length };
  return { url, format, clusterId: 'id', clusterName: 'production', notification };
}

const bodyOf = (format: DestinationFormat, messages: readonly string[]) =>
  formatDelivery(delivery(format, messages), 0).body;

test('Slack gets untrusted text only as escaped plain text', () => {
  const body = bodyOf('slack', [HOSTILE]);
  expect(body).not.toMatch(/[<>]/);
  expect(JSON.parse(body)).toMatchObject({
    text: 'production: 1 problem started',
    blocks: [{}, { text: { type: 'plain_text', text: expect.stringContaining('&lt;!channel&gt;') } }],
  });
});

test('Discord gets untrusted text only in a code block, and mentions nobody', () => {
  const { content, allowed_mentions } = JSON.parse(bodyOf('discord', [HOSTILE]));
  expect(content).toMatch(/^production: 1 problem started\n```text\nPROBLEM: [^`\n]+\nOpen problems[^`\n]+\n```$/);
  expect(allowed_mentions).toEqual({ parse: [] });
});

test('ntfy gets untrusted text only in the body', () => {
  const { headers, body } = formatDelivery(delivery('ntfy', [HOSTILE]), 0);
  expect(headers).toEqual(formatDelivery(delivery('ntfy', ['harmless']), 0).headers);
  expect(body.split('\n')).toHaveLength(2);
});

test.each(['x', '&', '\u754c'])('a burst of long messages of %s fits the limit of each receiver', (character) => {
  const messages = Array.from({ length: 100 }, () => character.repeat(303));
  expect(JSON.parse(bodyOf('slack', messages)).blocks[1].text.text.length).toBeLessThanOrEqual(3_000);
  expect(JSON.parse(bodyOf('discord', messages)).content.length).toBeLessThanOrEqual(2_000);
  expect(Buffer.byteLength(bodyOf('ntfy', messages))).toBeLessThanOrEqual(4_096);
  for (const format of ['slack', 'discord', 'ntfy'] as const)
    expect(bodyOf(format, messages)).toMatch(/PROBLEM.*and \d+ more/s);
});

test('an outage stands out from other problems', () => {
  const { headers, body } = formatDelivery(delivery('ntfy', ['down'], '', 'outage/web'), 0);
  expect(headers).toMatchObject({ title: 'production: 1 outage started', priority: 'urgent' });
  expect(body).toMatch(/^OUTAGE: down/);
});

test('an event that is delivered late says when it happened', () => {
  expect(formatDelivery(delivery('ntfy', ['down']), 3_600_000).body).toMatch(/^PROBLEM at 1970-01-01 00:00 UTC: down/);
});

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const send = (url: string, clock = new ManualClock()) =>
  sendWebhook(clock, delivery('ntfy', ['down'], url), new AbortController().signal).then(() => 'sent', messageOf);

test('sends the login of a URL as basic authentication, and does not wait for the body of the response', async () => {
  const received = Promise.withResolvers<[IncomingMessage, string]>();
  const host = await serve(async (request, response) => {
    received.resolve([request, await text(request)]);
    response.flushHeaders();
  });
  expect(await send(`http://:tk%40en@${host}/topic?a=b`)).toBe('sent');
  expect(await received.promise).toMatchObject([
    { url: '/topic?a=b', headers: { authorization: `Basic ${btoa(':tk@en')}` } },
    expect.stringContaining('down'),
  ]);
});

test('errors quote neither the URL nor the response, and a redirect is not followed', async () => {
  const host = await serve(({ url = '' }, response) => {
    if (url.includes('reset')) return void response.destroy();
    response.writeHead(Number(url.slice(1, 4)), url, { location: '/200' }).end(`Cannot POST ${url}`);
  });
  const urls = ['404', '302', 'reset'].map((path) => `http://${host}/${path}/secret`);
  expect(await Promise.all([...urls, `https://${host}/secret`].map((url) => send(url)))).toEqual([
    'the server responded with status 404 (check that the URL is still valid)',
    'the server responded with status 302 (redirects are not followed, so use the final URL)',
    'the server closed the connection',
    'the TLS handshake failed',
  ]);
});

test('gives up on a server that never responds, and closes the connection', async () => {
  const clock = new ManualClock();
  const closed = Promise.withResolvers<void>();
  const host = await serve(({ socket }) => {
    socket.once('close', () => closed.resolve());
    clock.advance(WEBHOOK_TIMEOUT_MS);
  });
  expect(await send(`http://${host}/`, clock)).toBe('the server did not respond within 10 s');
  await closed.promise;
});
