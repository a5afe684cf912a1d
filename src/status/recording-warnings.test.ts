import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import type { RecordingErrors } from '../model/index.ts';
import { recordingWarnings } from './recording-warnings.ts';

test('names the nodes that fail to record', () => {
  const store = cluster();
  const reports = [{ Logs: 'disk full', Usage: 'read-only' }, undefined];
  const nodes = reports.map((report, index) => ({
    ...nodeObject({}, index + 1),
    Description: { Hostname: `host${index + 1}`, Internal: { RecordingErrors: report as RecordingErrors } },
  }));
  write(
    store,
    nodes.map((node) => put('node', node)),
  );
  expect(recordingWarnings(store)).toEqual([
    expect.stringMatching(/^logs of removed tasks or of requests were not kept on host1 \(disk full\): /),
    expect.stringMatching(/^resource usage is not being stored on host1 \(read-only\): /),
  ]);
});
