# The shop in Rails, with its default routing: ruby shop.rb PORT.
require "logger"
require "rails"
require "action_controller/railtie"
require "rack/handler/webrick"

class Shop < Rails::Application
  config.api_only = true
  config.eager_load = false
  config.hosts.clear
  config.middleware.use Rack::MethodOverride # as in an application with views
  config.logger = Logger.new(nil)
  config.secret_key_base = "test"
end
Shop.initialize!

class ShopController < ActionController::API
  def handle
    type = params[:route].end_with?(".js") ? "text/javascript" : "text/plain"
    render plain: "handled #{params[:route]}", content_type: type
  end
end

Shop.routes.draw do
  %w[/login /login-help /exports].each { |path| post path, to: "shop#handle", defaults: { route: path } }
  %w[/items.js /items].each { |path| get path, to: "shop#handle", defaults: { route: path } }
  delete "/orders", to: "shop#handle", defaults: { route: "/orders" }
end

Rack::Handler::WEBrick.run(Shop, Host: "127.0.0.1", Port: ARGV[0], AccessLog: [])
