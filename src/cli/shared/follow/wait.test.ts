import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import type { DeploymentStatus } from '../../../contract/index.ts';
import { adviseInvestigation, describeResult, followDeployment, pendingWork, reportResult } from './wait.ts';

const BEFORE_END = '2030-01-01T00:00:05Z';
const END = '2030-01-01T00:00:10Z';
const AFTER_END = '2030-01-01T00:00:10.500Z';

function withCopy(CopiedAt: string, IntervalMs = 10_000): DeploymentStatus {
  const Revision = { Number: 2, State: 'succeeded', Notes: [], CreatedAt: '2030-01-01T00:00:00Z', EndedAt: END };
  const Standby = { State: 'current', Hostname: 'node2', AgeMs: 5_000, CopiedAt, IntervalMs };
  return { Revision, URLs: [], Standbys: [{ Services: ['shop_db'], Standby }] } as unknown as DeploymentStatus;
}

test('a deployment waits until the standby has what the release has written', () => {
  expect(pendingWork(withCopy(BEFORE_END))).toEqual(['the standby of shop_db']);
  expect(pendingWork(withCopy(AFTER_END))).toEqual([]);
  expect(describeResult('shop', withCopy(AFTER_END)).join()).not.toContain('may lack');
});

test('a deployment does not wait for a long interval, and says what the copy lacks', () => {
  const status = withCopy(BEFORE_END, 3_600_000);
  expect(pendingWork(status)).toEqual([]);
  expect(describeResult('shop', status).join()).toContain('may lack what this release has written');
});

test('a deployment whose job a failover has undone does not exit with 0', () => {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    process.exitCode = undefined;
  });
  reportResult('shop', { ...withCopy(AFTER_END), UndoneJobs: ['repeat shop_migrate'] }, {});
  expect(process.exitCode).toBe(1);
  expect(write).toHaveBeenCalledWith(expect.stringContaining('repeat shop_migrate'));
});

test('a failure advises an explanation only if the failed version is still in place', () => {
  const { Revision } = withCopy(END);
  const adviceIn = (State: typeof Revision.State) =>
    adviseInvestigation({ ...Revision, State, Failure: { Service: 'web', Message: 'crashed' } });
  expect([adviceIn('failed'), adviceIn('rolled-back')]).toEqual([['To investigate, run: ruche explain web'], []]);
});

test('a command whose token ends during a deployment says that the deployment continues', async () => {
  const daemon = await serveJson((_request, response) => {
    response.statusCode = 401;
    return { message: 'the token has expired' };
  });
  await expect(followDeployment(daemon, 'shop', 2)).rejects.toThrow(/has expired.*continues.*ruche stack wait shop/);
  await expect(followDeployment(daemon, 'shop', undefined)).rejects.toThrow(/^the token has expired$/);
});
