// Writes the fixtures that a release in ../builds.mjs lacks, with a build of that release. It needs the git history,
// Linux and GNU tar. Run it in the repository's root, after `npm run build`: node test/releases/stored/write.mjs
import { importBundled } from '../../support/bundled.mjs';

const { writeMissing } = await importBundled('test/releases/stored/fixtures.ts');
await writeMissing();
