import { expect, test } from 'vitest';
import { publishedBatch, publishedPorts } from './published-ports.ts';

test('forwards ingress ports from loopback to a host and skips host-mode and SCTP ports', () => {
  const Ports = [
    { Protocol: 'tcp', PublishedPort: 8080, PublishMode: 'ingress' },
    { Protocol: 'udp', PublishedPort: 53, PublishMode: 'ingress' },
    { Protocol: 'sctp', PublishedPort: 9, PublishMode: 'ingress' },
    { Protocol: 'tcp', PublishedPort: 22, PublishMode: 'host' },
    { Protocol: 'tcp', PublishMode: 'ingress' },
  ];
  const ports = publishedPorts([{ Endpoint: { Ports } }, {}, { Endpoint: {} }]);
  expect(publishedBatch({ number: 2 }, '198.18.2.11', ports).text).toBe(
    'flush map ip ruche_lab2 published\n' +
      'add element ip ruche_lab2 published { tcp . 8080 : 198.18.2.11, udp . 53 : 198.18.2.11 }\n',
  );
  expect(publishedBatch({ number: 2 }, '198.18.2.11', []).text).toBe('flush map ip ruche_lab2 published\n');
});
