"""Browse, buy and manage products in Vendure, a shop on Node.js that uses TypeORM and mysql2."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

from recording import DATABASE_PORT, iterate_rounds
from web_server import Client, find_free_port, serve

PORT = find_free_port()
PRODUCTS = 20
SERVER = """
const vendure = require('@vendure/core');
const [port, databasePort] = process.argv.slice(2).map(Number);
const database = {type: 'mysql', host: '127.0.0.1', port: databasePort, username: 'root', database: 'vendure'};
// The default, bcrypt, needs an installation script that downloads a binary.
const hash = async text => require('crypto').createHash('sha256').update(text).digest('hex');
const passwordHashingStrategy = {hash, check: async (text, stored) => await hash(text) === stored};
vendure.bootstrap({
    apiOptions: {hostname: '127.0.0.1', port},
    authOptions: {tokenMethod: 'cookie', passwordHashingStrategy},
    dbConnectionOptions: {...database, synchronize: true},
    paymentOptions: {paymentMethodHandlers: [vendure.dummyPaymentHandler]},
    plugins: [vendure.DefaultSearchPlugin.init({})],
}).then(app => app.get(vendure.JobQueueService).start());
"""
#: The mutations that configure the shop, with their inputs.
SETTINGS = {
    "createCountry": 'code: "DE", enabled: true, translations: [{languageCode: en, name: "Germany"}]',
    "createZone": 'name: "Europe", memberIds: [1]',
    "updateChannel": "id: 1, defaultTaxZoneId: 1, defaultShippingZoneId: 1",
    "createTaxCategory": 'name: "Standard", isDefault: true',
    "createTaxRate": 'name: "VAT", enabled: true, value: 19, categoryId: 1, zoneId: 1',
    "createShippingMethod": """code: "post", fulfillmentHandler: "manual-fulfillment",
        translations: [{languageCode: en, name: "Post"}],
        checker: {code: "default-shipping-eligibility-checker", arguments: [{name: "orderMinimum", value: "0"}]},
        calculator: {code: "default-shipping-calculator", arguments: [
            {name: "rate", value: "500"}, {name: "includesTax", value: "auto"}, {name: "taxRate", value: "0"}]}""",
    "createPaymentMethod": """code: "card", enabled: true, translations: [{languageCode: en, name: "Card"}],
        handler: {code: "dummy-payment-handler", arguments: [{name: "automaticSettle", value: "true"}]}""",
}


def query(client: Client, api: str, text: str) -> Any:
    """Return the only field of a GraphQL response."""
    response = client.call("POST", f"/{api}-api", query=text)
    assert "errors" not in response, (text, response)
    (result,) = response["data"].values()
    return result


def mutate(client: Client, api: str, mutation: str) -> None:
    result = query(client, api, f"mutation {{ {mutation} {{ __typename }} }}")
    assert "Error" not in str(result), (mutation, result)


def wait_for_jobs(admin: Client) -> None:
    """Wait until the search index is complete, so that its backlog doesn't count as part of the rounds."""
    while query(admin, "admin", "{ jobs(options: {filter: {isSettled: {eq: false}}}) { items { id } } }")["items"]:
        time.sleep(0.5)


def set_up(admin: Client) -> None:
    mutate(admin, "admin", 'login(username: "superadmin", password: "superadmin")')
    for name, fields in SETTINGS.items():
        mutate(admin, "admin", f"{name}(input: {{{fields}}})")
    for product in range(1, PRODUCTS + 1):
        name = f'languageCode: en, name: "Lamp model{product}"'
        text = f'{name}, slug: "lamp-{product}", description: "A lamp for desks"'
        mutate(admin, "admin", f"createProduct(input: {{translations: [{{{text}}}]}})")
        variant = f'productId: {product}, sku: "L{product}", price: 1000, stockOnHand: 100, translations: [{{{name}}}]'
        mutate(admin, "admin", f"createProductVariants(input: [{{{variant}}}])")


def run_workload(admin: Client) -> None:
    for number in iterate_rounds():
        product = 1 + number % PRODUCTS
        customer = Client(PORT)
        for page in (
            f"products(options: {{take: 5, skip: {1 + number % 10}}}) {{ totalItems items {{ name slug }} }}",
            f'search(input: {{term: "model{product}", groupByProduct: true}}) {{ totalItems items {{ slug }} }}',
            f'product(slug: "lamp-{product}") {{ name assets {{ preview }} variants {{ priceWithTax stockLevel }} }}',
        ):
            assert query(customer, "shop", f"{{ {page} }}")
        for step in (
            f"addItemToOrder(productVariantId: {product}, quantity: {1 + number % 3})",
            f'setCustomerForOrder(input: {{firstName: "Ann", lastName: "Lee", emailAddress: "{number}@example.com"}})',
            f'setOrderShippingAddress(input: {{streetLine1: "Hauptstraße {number}", countryCode: "DE"}})',
            "setOrderShippingMethod(shippingMethodId: [1])",
            'transitionOrderToState(state: "ArrangingPayment")',
            'addPaymentToOrder(input: {method: "card", metadata: {}})',
        ):
            mutate(customer, "shop", step)
        mutate(admin, "admin", f"updateProductVariants(input: [{{id: {product}, price: {1100 + number}}}])")
        query(admin, "admin", "{ orders(options: {take: 5, sort: {id: DESC}}) { items { total customer { id } } } }")


if __name__ == "__main__":
    os.environ.update(VENDURE_DISABLE_TELEMETRY="true", APOLLO_TELEMETRY_DISABLED="true", DO_NOT_TRACK="1")
    Path("server.js").write_text(SERVER)
    with serve(["node", "server.js", str(PORT), str(DATABASE_PORT)], PORT) as client:
        set_up(client)
        wait_for_jobs(client)
        run_workload(client)
