import { expect, test } from 'vitest';
import { deployBuildError } from './errors.ts';

test('a denied pull says that a build does not use the logins of the cluster', () => {
  const messageFor = (reason: string) => deployBuildError('deploy-build-failed', { service: 'web', reason }).message;
  const denied = "pull access denied for base, repository does not exist or may require 'docker login'";
  expect(messageFor(denied)).toContain('"ruche registry login" are only for services');
  expect(messageFor('exit code 1')).not.toContain('login');
});
