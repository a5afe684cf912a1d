import { expect, test } from 'vitest';
import { publishedBatch, publishedPorts } from './published-ports.ts';

test('ports that all nodes have lead from the loopback of the machine to a host; those of one node and of sctp do not', () => {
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
