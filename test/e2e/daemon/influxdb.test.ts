// Follows "Store metrics in InfluxDB" in the monitoring reference.
import { spawn } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { createDaemonFixture } from '../../support/engines.ts';
import { killAndWait } from '../../support/log-collector.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

test('InfluxDB receives the metrics of a node through Prometheus', async () => {
  const network = await NetworkNamespace.create();
  const { daemon, dispose } = await createDaemonFixture('embedded', {
    network,
    configuration: { metricsAddress: '9323' },
  });
  onTestFinished(dispose);
  await daemon.initSwarm();
  const start = (...command: string[]) => {
    const child = spawn('env', [...network.nsenterPrefix, ...command], { cwd: daemon.directory, stdio: 'ignore' });
    onTestFinished(() => killAndWait(child));
  };
  const query = async (text: string) => {
    const curl = ['curl', '-fsS', '--noproxy', '*', '127.0.0.1:8086/query?db=ruche', '--data-urlencode', `q=${text}`];
    return JSON.parse(await succeed('env', [...network.nsenterPrefix, ...curl])).results[0];
  };

  const influxSettings = 'reporting-disabled = true\n[meta]\ndir = "meta"\n[data]\ndir = "series"\nwal-dir = "wal"\n';
  await writeFile(`${daemon.directory}/influxdb.conf`, influxSettings);
  start('influxd', '-config', 'influxdb.conf');
  await expect.poll(() => query('CREATE DATABASE ruche')).toEqual({ statement_id: 0 });

  const guide = await readFile('docs/reference/monitoring.md', 'utf8');
  const remoteWrite = /^remote_write:[^`]+/m.exec(guide)?.[0] ?? expect.unreachable();
  const scraping =
    'scrape_configs: [{job_name: ruche, scrape_interval: 1s, static_configs: [{targets: ["127.0.0.1:9323"]}]}]';
  await writeFile(`${daemon.directory}/prometheus.yml`, remoteWrite.replace('influxdb', '127.0.0.1') + scraping);
  start('prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=prometheus');

  const select = /SELECT [^`]+/.exec(guide)?.[0] ?? expect.unreachable();
  await expect.poll(() => query(select)).toMatchObject({ series: [{ values: [[expect.any(String), 1]] }] });
});
