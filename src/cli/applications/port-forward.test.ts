import { expect, test } from 'vitest';
import { parsePorts } from './port-forward.ts';

test('the local port is the remote one if it is omitted, and a free one if it is empty', () => {
  expect(['8080:80', '80', ':80/tcp'].map(parsePorts)).toEqual([8080, 80, 0].map((local) => ({ local, remote: 80 })));
});

test.each(['', '0', '80:', '70000:80', '80:70000', '53/udp', 'http', '1:2:3'])('rejects %j', (text) => {
  expect(() => parsePorts(text)).toThrow('use LOCAL:REMOTE');
});
