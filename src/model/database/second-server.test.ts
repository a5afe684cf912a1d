import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { findDataServer } from './database.ts';
import { findContestedDirectory } from './second-server.ts';

test.each([
  [['redis-server', '--dir', '/var/redis/'], [], ['/var/redis']],
  [['sh', '-c', 'exec valkey-server --appendonly yes'], [], ['/data']],
  [['mongod', '--dbpath=/mongo'], [], ['/mongo']],
  [['etcd'], ['ETCD_DATA_DIR=/etcd'], ['/etcd']],
  [['redis-server', '/data/sentinel.conf', '--sentinel'], [], undefined],
  [['redis-cli'], [], undefined],
  [['memcached'], [], undefined],
])('%j with %j keeps its data in %j', (Command, Env, directories) => {
  expect(findDataServer({ TaskTemplate: { ContainerSpec: { Command, Env } } }, {})?.directories).toEqual(directories);
});

test('two servers conflict exactly if their directories are the same files, wherever they mount them', () => {
  const path = fc.array(fc.constantFrom('a', 'b'), { maxLength: 2 });
  const use = fc.record({ source: fc.constantFrom('a', '/a'), subpath: path, target: path, inside: path });
  fc.assert(
    fc.property(use, use, (first, second) => {
      const serverOf = ({ source, subpath, target, inside }: typeof first) => {
        const Target = ['/mnt', ...target].join('/');
        const mounts = [{ Source: source, Target, VolumeOptions: { Subpath: subpath.join('/') } }];
        return { store: 'Redis', directories: [[Target, ...inside].join('/')], mounts };
      };
      const filesOf = ({ source, subpath, inside }: typeof first) => [source, ...subpath, ...inside].join();
      const contested = findContestedDirectory(serverOf(first), serverOf(second), 'other');
      expect(contested !== undefined).toBe(filesOf(first) === filesOf(second));
    }),
  );
});
