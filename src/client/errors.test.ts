import { expect, test } from 'vitest';
import { fetchApi } from './api-client.ts';

test('a machine without a daemon is told how to reach a cluster', async () => {
  await expect(fetchApi('/nonexistent/ruche.sock', '/services')).rejects.toThrow('ruche login SERVER');
});
