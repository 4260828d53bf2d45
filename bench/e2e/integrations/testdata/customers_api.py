"""Lists customers with each pagination of Django REST framework. The argument is the port."""

import hashlib
import sys
from wsgiref.simple_server import make_server

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.http import HttpResponse
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    REST_FRAMEWORK={"PAGE_SIZE": 100, "DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None},
)
application = get_wsgi_application()

from rest_framework import generics, pagination, serializers  # noqa: E402 (it reads the settings)


class Customer(models.Model):
    api_key = models.BinaryField()  # which is exported in base64
    plan = models.TextField()
    created = models.IntegerField()

    class Meta:
        app_label = "shop"


class CustomerSerializer(serializers.ModelSerializer):
    class Meta:
        model = Customer
        fields = ["api_key", "plan"]


class Customers(generics.ListAPIView):
    queryset = Customer.objects.order_by("id")
    serializer_class = CustomerSerializer


def fill(request, rows, plan):
    Customer.objects.all().delete()
    Customer.objects.bulk_create(
        Customer(api_key=hashlib.sha256(b"secret-%d" % i).digest(), plan=plan, created=i) for i in range(rows)
    )
    return HttpResponse()


urlpatterns = [
    path("number/", Customers.as_view(pagination_class=pagination.PageNumberPagination)),
    path("offset/", Customers.as_view(pagination_class=pagination.LimitOffsetPagination)),
    path("cursor/", Customers.as_view(pagination_class=pagination.CursorPagination)),
    path("fill/<int:rows>/<plan>", fill),
]

with connection.schema_editor() as editor:
    editor.create_model(Customer)
make_server("127.0.0.1", int(sys.argv[1]), application).serve_forever()
