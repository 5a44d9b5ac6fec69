// A worker that gives each upload the next number. It prints its port.
"use strict";

const express = require("express");
const { Database } = require("../../../../bindings/node");

Database.open(process.argv[2], { shared: true, lockTimeout: 120_000 }).then((db) => {
  const store = (content) => db.exclusively(async (tx) => {
    const number = Number(await tx.readFile("/next", "utf8"));
    await tx.writeFile(`/uploads/${number}`, content);
    await tx.writeFile("/next", String(number + 1));
    return number;
  });
  const app = express().set("env", "test"); // which logs no client that hangs up
  app.put("/streamed", async (request, response) => response.json(await store(request)));
  app.put("/whole", express.raw(), async (request, response) => response.json(await store(request.body)));
  const server = app.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));
});
