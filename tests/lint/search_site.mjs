// Runs the search worker of a built site, as its pages do, and prints the results as JSON.
//
//     node tests/lint/search_site.mjs build/site 'delete a key' 503
import { globSync, readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";

const SETUP = 0;
const QUERY = 2;
const [site, ...questions] = process.argv.slice(2);

// Returns a function that sends a message to the worker, and resolves to its reply.
function startWorker() {
  const scope = { console, addEventListener: (_, listener) => (scope.onmessage = listener) };
  scope.self = scope;
  const [script] = globSync(`${site}/assets/javascripts/workers/search.*.js`);
  runInNewContext(readFileSync(script, "utf8"), scope);
  return (type, data) =>
    new Promise((resolve) => {
      scope.postMessage = (reply) => resolve(reply.data);
      scope.onmessage({ data: { type, data } });
    });
}

// Material 8 has the pipeline among a page's translations, and Material 9 in the index.
function pipelineOfPages() {
  const page = readFileSync(`${site}/index.html`, "utf8");
  return page.match(/"search\.config\.pipeline": "([^"]*)"/)?.[1].split(", ");
}

const ask = startWorker();
const index = JSON.parse(readFileSync(`${site}/search/search_index.json`, "utf8"));
await ask(SETUP, { ...index, options: { pipeline: pipelineOfPages() } });
const found = {};
for (const question of questions) {
  const { items } = await ask(QUERY, question);
  found[question] = items.map(([best]) => ({
    page: best.location.split("#")[0],
    title: best.title.replace(/<[^>]*>/g, ""),
  }));
}
console.log(JSON.stringify(found));
