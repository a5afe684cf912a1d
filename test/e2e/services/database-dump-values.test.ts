// A built-in dump of MariaDB or MySQL brings back each stored value, bit for bit.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialMariadb, importOfficialMysql } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { appliesIf } from '../../support/skip.ts';

const ODD_TABLE = '`a ``b\\n\'; "c`';

const PLAIN = `set sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO';
create table days (id int auto_increment primary key, day date); insert into days values (0, '2030-02-30');`;

/** The table has no primary key, and its trigger would change each loaded row. */
const AWKWARD = `set sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+02:00';
create table samples (f float, d double, note text, raw blob, twice double as (f * 2) stored, hidden float invisible);
create table ${ODD_TABLE} (\`x\`\`y\` float(7, 3), bits bit(9), place point, choice enum('1', '0', 'it''s'), tags set('a', 'b'),
  old varchar(9) character set cp1250, wide char(2) character set utf16, day date, at timestamp(6) null, y year, doc json,
  exact decimal(40, 20), big bigint unsigned, fixed binary(3));
insert into ${ODD_TABLE} values (1234.567, b'100100111', point(0.1, 1e-7), '0', 'a,b', x'8183', 'é', '2030-02-30',
  '2030-01-01 00:00:00.000001', 0, '{"a": "b\\\\n"}', 0.12345678901234567891, 18446744073709551615, x'0027'), (${Array(14).fill('null')});
insert into samples (f, d, note, raw, hidden) values (16777215, null, 'NULL', '', 1.2345678), (null, 0, '', null, null),
  (3.4028234e38, 0, concat(char(0, 9, 10, 13, 10, 26, 39, 92), 'n 🐝'), repeat(x'00ff', 600000), 1e-45);
create trigger bump before insert on samples for each row set new.f = 0;
create function half(x double) returns double deterministic return x / 2;
create view halves as select half(f) h from samples;
create event nightly on schedule every 1 day disable do delete from samples;`;

const READ = `select sha2(concat_ws('|', f * 1e0, d, hex(note), sha2(raw, 256), twice, hidden * 1e0), 256) from samples order by 1;
select \`x\`\`y\` * 1e0, bits + 0, hex(place), choice + 0, tags, hex(old), hex(wide), day, at, y, doc, exact, big, hex(fixed)
  from ${ODD_TABLE} order by big;
select * from days; select max(h) from halves; select trigger_name from information_schema.triggers where trigger_schema = 'shop';
select event_name from information_schema.events;`;

async function randomRows(): Promise<string> {
  const finite = { noNaN: true, noDefaultInfinity: true };
  const row = fc.tuple(fc.float(finite), fc.double(finite), fc.string({ unit: 'binary' }), fc.uint8Array());
  const hex = (value: string | Uint8Array) => `x'${Buffer.from(value).toString('hex')}'`;
  const values = await fc.sample(row, { seed: 1, numRuns: 300 });
  const rows = values.map(
    ([f, d, note, raw]) => `(${f.toExponential()}, ${d.toExponential()}, ${hex(note)}, ${hex(raw)})`,
  );
  return `drop trigger bump; insert into samples (f, d, note, raw) values ${rows};
create trigger bump before insert on samples for each row set new.f = 0;`;
}

describe('a built-in dump', { ...requiresRestic, ...requiresMariadb, ...requiresMicromamba, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, rucheWithInput } = commandsOn(() => swarm.socketOf('node1'));

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-dump-values-'));
    await writeFile(join(directory, 'password'), 'of the repository');
    swarm = await LabSwarm.up('dumpvalues', { managers: 1, workers: 0, heartbeat: 'long' });
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);
  }, 400_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  describe.each([
    { stack: 'mariadb', image: 'mariadb:10', importImage: importOfficialMariadb },
    { stack: 'mysql', image: 'mysql:9', importImage: importOfficialMysql },
  ])('of $image', ({ stack, image, importImage }) => {
    const client = `exec ${stack}_db env MYSQL_PWD=secret ${stack} --default-character-set=utf8mb4 -uroot -N shop`;
    const sql = (statements: string) => rucheWithInput(statements, client);
    const backUp = () => ruche(`backup now ${stack}_db --dump`);
    const restore = () => ruche(`volume restore ${stack}_db --snapshot latest --volume ${stack}_data --yes`);

    test('keeps an invalid date, and the persisted settings of MySQL', async () => {
      await importImage(swarm.socketOf('node1'));
      const environment = { MYSQL_ROOT_PASSWORD: 'secret', MYSQL_DATABASE: 'shop' };
      const db = withShortMonitor({ image, environment, volumes: ['data:/var/lib/mysql'] });
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services: { db }, volumes: { data: {} } }));
      await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`);
      await sql(PLAIN);
      if (stack === 'mysql') await sql("set persist max_connections = 33, persist init_connect = 'do ''a\\nb'''");
      await backUp();
      await restore();
      expect(await sql('select * from days')).toBe('0\t2030-02-30');
      if (stack === 'mysql') expect(await sql('select @@max_connections, @@init_connect')).toBe("33\tdo 'a\\nb'");
    });

    test('keeps every digit of a FLOAT, and all other values, at one instant', async () => {
      await sql(`${AWKWARD}\n${await randomRows()}`);
      await sql(`create table a_count (n int); create table z_count (n int);
        insert into a_count values (0); insert into z_count values (0);`);
      const before = await sql(READ);
      const write = 'begin; update a_count set n = n + 1; update z_count set n = n + 1; commit; do sleep(0.01);';
      const writing = sql(write.repeat(500));
      await backUp();
      await writing;
      await restore();
      expect(await sql(READ)).toBe(before);
      expect(await sql('select f * 1e0 from samples where note = "NULL"')).toBe('16777215');
      expect(await sql('select a.n - z.n from a_count a, z_count z')).toBe('0');
    });

    const mariadbOnly = appliesIf(stack === 'mariadb', 'runs only with MariaDB');

    test('keeps histories, sequences and the rows of other engines', mariadbOnly, async () => {
      await sql(`create table prices (f float) with system versioning; create sequence numbers nocache;
        create table rates (id int primary key, f float, since timestamp(6) as row start, until timestamp(6) as row end,
          period for system_time (since, until)) with system versioning;
        create table legacy (f float) engine MyISAM; insert into legacy values (1.2345678);
        insert into prices values (1.2345678); update prices set f = 16777215; do nextval(numbers), nextval(numbers);
        insert into rates (id, f) values (1, 1.2345678); update rates set f = 16777215;`);
      const read = `select f * 1e0, row_start, row_end from prices for system_time all order by f;
        select f * 1e0, since, until from rates for system_time all order by f; select f * 1e0 from legacy;`;
      const before = await sql(read);
      await backUp();
      await restore();
      expect(await sql(read)).toBe(before);
      expect(await sql('select nextval(numbers)')).toBe('3');
    });

    afterAll(() => ruche(`stack rm ${stack} --yes`));
  });
});
