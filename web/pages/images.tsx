import { COMMAND } from '../../src/commands/names.ts';
import {
  Badge,
  Blank,
  Card,
  Failure,
  Loading,
  Notice,
  Page,
  Search,
  Table,
  useMatcher,
} from '../components/basics.tsx';
import { useApi, v1 } from '../data/api.ts';
import { bytes, count, sentence } from '../data/format.ts';
import { StackLink } from './services.tsx';

const REFRESH_MS = 5_000;
const MAX_NOTICES = 5;

export function Images() {
  const images = useApi(v1('GET /images'), { everyMs: REFRESH_MS });
  const logins = useApi(v1('GET /registries'), { everyMs: REFRESH_MS });
  const matches = useMatcher();
  const error = images.error ?? logins.error;
  if (images.data === undefined || logins.data === undefined) return <Loading error={error} />;
  const rows = images.data
    .filter(({ Name, Stack = '' }) => [Name, Stack].some(matches))
    .map((image) => ({ ...image, ImageID: image.ID, ID: `${image.Stack} ${image.Name} ${image.ID}` }));
  const problems = new Set([
    ...images.data.flatMap(({ Name, Failures }) =>
      Failures.map(({ Node, Reason }) => `Manager ${Node} has no copy of ${Name}: ${Reason}`),
    ),
    ...logins.data.flatMap(({ Registry, Problem }) =>
      Problem ? `The credentials for ${Registry} cannot be refreshed: ${Problem}` : [],
    ),
  ]);
  return (
    <Page
      title="Images"
      about="The managers keep copies of the images that have no registry, and the credentials for those that have one."
      actions={images.data.length > 0 && <Search label="Filter images" />}
    >
      <Failure error={error} />
      {[...problems].slice(0, MAX_NOTICES).map((text) => (
        <Notice key={text} tone="warn">
          {sentence(text)}
        </Notice>
      ))}
      {images.data.length === 0 ? (
        <Blank
          icon="image"
          title="No images without a registry"
          command={`${COMMAND.dockerSave} IMAGE | ${COMMAND.imageUpload}`}
        >
          Upload an image, or build it on a manager and use it in a service.
        </Blank>
      ) : (
        <Card title={count(rows.length, 'image')}>
          <Table
            rows={rows}
            empty="No images match."
            columns={{
              Name: ({ Name }) => <code>{Name.replace(/^(sha256:.{12}).*/, '$1')}</code>,
              Stack: ({ Stack }) => (Stack ? <StackLink name={Stack} /> : '–'),
              'Image ID': ({ ImageID }) => <code>{ImageID.replace('sha256:', '').slice(0, 12)}</code>,
              Platform: ({ Platform }) => Platform ?? '–',
              Size: ({ SizeBytes }) => (SizeBytes === undefined ? '–' : bytes(SizeBytes)),
              Copies: ({ Copies }) => <Badge tone={copyTone(Copies.length)} label={Copies.join(', ') || 'None'} />,
              'Needed by': ({ Services }) => Services.join(', ') || 'No services',
            }}
          />
        </Card>
      )}
      <Card title="Registry logins">
        <Table
          rows={logins.data.map((login) => ({ ...login, ID: `${login.Stack} ${login.Registry}` }))}
          empty={`There are no logins. Add one with "${COMMAND.registryLogin}".`}
          columns={{
            Registry: ({ Registry }) => <code>{Registry}</code>,
            Stack: ({ Stack }) => (Stack ? <StackLink name={Stack} /> : 'All stacks'),
            Username: ({ Username }) => Username || '–',
            'Credential helper': ({ Helper }) => Helper ?? '–',
          }}
        />
      </Card>
    </Page>
  );
}

function copyTone(copies: number) {
  if (copies === 0) return 'bad';
  return copies === 1 ? 'warn' : 'good';
}
