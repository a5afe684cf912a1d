import { expect, test } from 'vitest';
import { backupOptions, parseSnapshot, tagOf } from './snapshot-tags.ts';

const Time = '2027-01-01T00:00:00.000Z';
const withTags = (tags: string[]) =>
  parseSnapshot({ id: 'a', time: Time, hostname: 'n', paths: ['/data.tar'], tags }, 0);

test('a backup records the hostnames of the replicas that have written its files', () => {
  const Hostnames = [
    { Replica: 'agent', Hostname: 'abcdef012345', Repository: 'agent' },
    { Replica: 'queue.1', Hostname: '0123456789ab', Repository: 'registry.example.com:5000/queue' },
  ];
  const options = backupOptions({ Kind: 'files', ClusterID: 'c', NodeID: 'n', Hostname: 'node1', Time, Hostnames });
  const tags = options.find((option) => option.startsWith('--tag='))?.slice('--tag='.length) ?? '';
  expect(withTags(tags.split(','))).toMatchObject({ Hostname: 'node1', Hostnames });
});

test('a hostname in the repository that Ruche cannot have generated is ignored', () => {
  const snapshot = withTags([
    tagOf('kind', 'files'),
    tagOf('replicas', 'queue.1 database queue;queue.2 {{.Node}} queue'),
  ]);
  expect(snapshot).toMatchObject({ Kind: 'files' });
  expect(snapshot).not.toHaveProperty('Hostnames');
});
