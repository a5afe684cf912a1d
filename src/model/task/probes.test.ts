import { expect, test } from 'vitest';
import { acceptContainerLabels } from '../labels/container.ts';
import { probesOf } from './probes.ts';

function accept(Labels: Record<string, string>, network = 'front') {
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'web', Labels }, Networks: [{ Target: network }] } };
  return probesOf(acceptContainerLabels(spec).TaskTemplate?.ContainerSpec);
}

test('reads both probes with their own settings', () => {
  const probes = accept({
    'ruche.probe.readiness': 'http://:3000/ready?full=1',
    'ruche.probe.readiness.interval': '500ms',
    'ruche.probe.liveness': 'tcp://:5432',
    'ruche.probe.liveness.failure-threshold': '5',
  });
  expect(probes).toMatchObject([
    { kind: 'Readiness', target: { port: 3000, path: '/ready?full=1' }, intervalMs: 500, failureThreshold: 3 },
    { kind: 'Liveness', target: { protocol: 'tcp', port: 5432 }, intervalMs: 10_000, failureThreshold: 5 },
  ]);
});

test.each([
  'http://169.254.169.254:80/',
  'http://localhost:80/',
  'http://:80@example.com/',
  'http://:80/a b',
  'http://:80/\r\nHost: other',
  'http://:80/\n',
  'http://:0/',
  'http://:65536/',
  'https://:443/',
  'tcp://:80/path',
  'tcp://10.0.0.1:80',
  '',
])('rejects the target %j', (target) => {
  expect(() => accept({ 'ruche.probe.readiness': target })).toThrow('http://:PORT/PATH or tcp://:PORT');
});

test('rejects a probe on the host network, a setting without its probe, and a tiny interval', () => {
  const liveness = { 'ruche.probe.liveness': 'tcp://:22' };
  expect(() => accept(liveness, 'host')).toThrow('could reach any process of the node');
  expect(() => accept({ ...liveness, 'ruche.probe.readiness.timeout': '1s' })).toThrow('has no effect without');
  expect(() => accept({ ...liveness, 'ruche.probe.liveness.interval': '1ms' })).toThrow('from 100ms to 1h');
});

test('ignores a label that was stored without validation', () => {
  expect(probesOf({ Labels: { 'ruche.probe.liveness': 'tcp://:22' } })).toEqual([]);
});
